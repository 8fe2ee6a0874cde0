/*
 * cuckoo_request_parser.c — see cuckoo_request_parser.h.
 *
 * The defaults are part of the log's format, because CF.ADD is logged without them.
 */
#include "types/cuckoo/cuckoo_request_parser.h"

#include "base/endian.h"
#include "base/wire_reader.h"
#include "types/common/module_arguments.h"
#include "types/cuckoo/commands.h"

enum { DEFAULT_BUCKETS = 512, DEFAULT_BUCKET_CELLS = 2, DEFAULT_EVICTIONS = 20 };

const char cuckoo_wrong_arity[] = "arity";
static const char bad_capacity[] = "Bad capacity";

static uint64_t up_to_power_of_two(uint64_t number)
{
    return number <= 1 ? number : UINT64_C(2) << (63 - __builtin_clzll(number - 1));
}

/* Sizes the first layer.  Returns false unless the capacity is allowed, and fills two buckets. */
static bool set_capacity(struct cuckoo *header, int64_t capacity)
{
    if (capacity < 2 * (int64_t)header->bucket_cells || capacity > CUCKOO_CAPACITY_MAX) {
        return false;
    }
    header->buckets = up_to_power_of_two((uint64_t)capacity / header->bucket_cells);
    return true;
}

/* As in Redis, the first occurrence of an option counts, and unknown arguments are ignored. */
static const char *read_reserve(const struct call *call, struct cuckoo *header)
{
    const struct {
        const char *name;
        uint64_t *field;
        int64_t least, most;
        const char *malformed, *out_of_range;
    } options[] = {
        { "maxiterations", &header->evictions_max, 1, CUCKOO_EVICTIONS_MAX,
          "Couldn't parse MAXITERATIONS", "MAXITERATIONS: value must be in the range [1, 65535]" },
        { "bucketsize", &header->bucket_cells, 1, CUCKOO_BUCKET_CELLS_MAX,
          "Couldn't parse BUCKETSIZE", "BUCKETSIZE: value must be in the range [1, 255]" },
        { "expansion", &header->expansion, 0, CUCKOO_EXPANSION_MAX, "Couldn't parse EXPANSION",
          "EXPANSION: value must be in the range [0, 32768]" },
    };
    int64_t capacity = 0, value = 0;
    if (call->argc % 2 == 0) {
        return cuckoo_wrong_arity;
    }
    if (!text_to_i64(call->argv[2], &capacity)) {
        return bad_capacity;
    }
    for (size_t i = 0; i < ARRAY_COUNT(options); i++) {
        uint32_t at = argument_find(call->argc, call->argv, 3, options[i].name);
        if (at == call->argc) {
            continue;
        }
        if (at + 1 == call->argc || !text_to_i64(call->argv[at + 1], &value)) {
            return options[i].malformed;
        }
        if (value < options[i].least || value > options[i].most) {
            return options[i].out_of_range;
        }
        *options[i].field = (uint64_t)value;
    }
    header->expansion = up_to_power_of_two(header->expansion);
    return set_capacity(header, capacity)
               ? NULL
               : "Capacity must be in the range [2 * BUCKETSIZE, 1073741824]";
}

/* Redis tells these options by their first letters, and passes abbreviations on to replicas. */
static bool stands_for(struct slice word, const char *initial)
{
    return word.size > 0 && slice_equal_nocase(slice_make(word.data, 1), initial);
}

static const char *read_insert(const struct call *call, struct cuckoo_request *request)
{
    uint32_t at = 2;
    for (int64_t capacity = 0; at < call->argc && !stands_for(call->argv[at], "i"); at++) {
        if (stands_for(call->argv[at], "n")) {
            request->may_create = false;
        } else if (!stands_for(call->argv[at], "c")) {
            return "Unknown argument received";
        } else if (++at == call->argc) {
            return cuckoo_wrong_arity;
        } else if (!text_to_i64(call->argv[at], &capacity)) {
            return bad_capacity;
        } else if (!set_capacity(&request->header, capacity)) {
            return "Capacity must be in the range [cf-bucket-size * 2, 1073741824]";
        }
    }
    request->first_item = at + 1;
    return request->first_item < call->argc ? NULL : cuckoo_wrong_arity;
}

const char *cuckoo_request_read(const struct call *call, struct cuckoo_request *out)
{
    *out = (struct cuckoo_request){
        .header = { DEFAULT_BUCKETS, DEFAULT_BUCKET_CELLS, DEFAULT_EVICTIONS, .expansion = 1,
                    .layers = 1 },
        .may_create = true,
        .first_item = 2,
    };
    switch (call->command->opcode) {
    case OPCODE_cf_reserve:
        out->first_item = call->argc;
        return read_reserve(call, &out->header);
    case OPCODE_cf_insert:
    case OPCODE_cf_insertnx:
        return read_insert(call, out);
    default:
        return NULL;
    }
}

/* ── the header chunk ────────────────────────────────────────────────────────────────────────── */

bool cuckoo_header_read(struct slice chunk, struct cuckoo *out)
{
    struct wire in = wire_of(chunk);
    out->items = wire_fixed(&in, 8);
    out->buckets = wire_fixed(&in, 8);
    out->deletions = wire_fixed(&in, 8);
    out->layers = wire_fixed(&in, 8);
    out->bucket_cells = wire_fixed(&in, 2);
    out->evictions_max = wire_fixed(&in, 2);
    out->expansion = wire_fixed(&in, 2);
    return !in.has_failed && in.left.size == 0;
}

static void put_fixed(struct buffer *out, uint64_t number, size_t size)
{
    char bytes[sizeof(number)];
    store_u64(bytes, number);
    buffer_append_slice(out, slice_make(bytes, size));
}

void cuckoo_header_write(const struct cuckoo *cuckoo, struct buffer *out)
{
    put_fixed(out, cuckoo->items, 8);
    put_fixed(out, cuckoo->buckets, 8);
    put_fixed(out, cuckoo->deletions, 8);
    put_fixed(out, cuckoo->layers, 8);
    put_fixed(out, cuckoo->bucket_cells, 2);
    put_fixed(out, cuckoo->evictions_max, 2);
    put_fixed(out, cuckoo->expansion, 2);
}
