/*
 * forward_wire.c — see forward_wire.h.
 */
#include "wire/forward_wire.h"

#include "base/assert.h"
#include "base/endian.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/shared_buffer.h"
#include "base/wire_reader.h"

enum {
    FLAG_WRITE = 1 << 0,
    FLAG_FOLLOWS_WRITES = 1 << 1,
    FLAG_RENEWED = 1 << 2,
    FLAG_HAS_ORIGIN = 1 << 3,
    FLAG_RESP = 1 << 7,
    FLAG_GUEST = 1 << 4,
    FLAG_HAS_SOURCE = 1 << 6,
    FLAG_STEP = 1 << 5,
    NAME_BYTES_MAX = 64, /* of a command: the longest has a third of it */
};

/* The size of an argument takes at most two bytes in an outline, or four from 16 KiB on. */
static_assert(2 * REQUEST_ARGS_MAX + 2 * (REQUEST_BYTES_MAX >> 14) + FORWARD_WIRE_HEAD_BYTES_MAX +
                      2 * NAME_BYTES_MAX <
                  PEER_FRAME_BYTES_MAX,
              "an outline fits into a frame");

static const uint64_t SOURCE_LISTS_KEYS = UINT64_C(1) << 48;
static const uint64_t SOURCE_HAS_SEED = UINT64_C(1) << 49;

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

static size_t text_size(size_t bytes)
{
    return varint_size(bytes) + bytes;
}

size_t forward_wire_call_size(const struct command *command, uint32_t argc,
                              const struct slice *argv)
{
    ASSERT(argc > 0);
    size_t size = text_size(strlen(command_container(command)->name)) + varint_size(argc - 1);
    for (uint32_t i = 1; i < argc; i++) {
        size += text_size(argv[i].size);
    }
    return size;
}

void forward_wire_call_write(const struct command *command, uint32_t argc, const struct slice *argv,
                             char *to)
{
    ASSERT(argc > 0);
    to = varint_write_sized(to, slice_from(command_container(command)->name));
    to = varint_write(to, argc - 1);
    for (uint32_t i = 1; i < argc; i++) {
        to = varint_write_sized(to, argv[i]);
    }
}

size_t forward_wire_outline_size(const struct command *command, uint32_t argc,
                                 const struct slice *argv)
{
    size_t size = 1 + forward_wire_call_size(command, argc, argv);
    for (uint32_t i = 1; i < argc; i++) {
        size -= argv[i].size;
    }
    return size;
}

void forward_wire_outline_write(const struct command *command, uint32_t argc,
                                const struct slice *argv, char *to)
{
    *to++ = 0;
    to = varint_write_sized(to, slice_from(command_container(command)->name));
    to = varint_write(to, argc - 1);
    for (uint32_t i = 1; i < argc; i++) {
        to = varint_write(to, argv[i].size);
    }
}

size_t forward_wire_request_write(const struct forward_wire_request *request, char *to)
{
    bool has_origin = request->origin.node != 0;
    uint64_t source = (uint64_t)request->independent_by << 16 | request->source |
                      (request->lists_keys ? SOURCE_LISTS_KEYS : 0) |
                      (request->seed != 0 ? SOURCE_HAS_SEED : 0);
    ASSERT(!has_origin || request->origin.floor <= request->origin.seq);
    store_u64(to, request->id);
    char *at = varint_write(to + 8, request->group);
    at = varint_write(at, request->term);
    *at++ = (char)((request->is_write && !request->is_shadow ? FLAG_WRITE : 0) |
                   (request->is_step ? FLAG_STEP : 0) |
                   (request->follows_writes ? FLAG_FOLLOWS_WRITES : 0) |
                   (request->is_renewed ? FLAG_RENEWED : 0) | (has_origin ? FLAG_HAS_ORIGIN : 0) |
                   (source != 0 ? FLAG_HAS_SOURCE : 0) | (request->is_resp ? FLAG_RESP : 0) |
                   (request->precedes_overlay ? FLAG_GUEST : 0));
    if (has_origin) {
        store_u64(at, request->origin.node);
        at = varint_write(at + 8, request->origin.boot);
        at = varint_write(at, request->origin.seq);
        at = varint_write(at, request->origin.floor);
    }
    at = source != 0 ? varint_write(at, source) : at;
    if (request->seed != 0) {
        store_u64(at, request->seed);
        at += 8;
    }
    ASSERT(at - to <= FORWARD_WIRE_HEAD_BYTES_MAX);
    return (size_t)(at - to);
}

size_t forward_wire_answer_write(const struct forward_wire_answer *answer, char *to)
{
    store_u64(to, answer->id);
    to[8] = (char)answer->kind;
    if (answer->kind == FORWARD_ANSWER_REFUSED) {
        return 9;
    }
    to[8] = (char)((unsigned)answer->kind | (answer->applied > 0 ? FORWARD_ANSWER_APPLIED : 0) |
                   (answer->is_result ? FORWARD_ANSWER_RESULT : 0));
    char *at = answer->applied > 0 ? varint_write(to + 9, answer->applied) : to + 9;
    return (size_t)(varint_write_sized(varint_write(at, answer->version), answer->resp) - to);
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

/* NULL: it is malformed. */
static const char *origin_read(const char *at, const char *end, struct request_origin *out)
{
    if (end - at < 8) {
        return NULL;
    }
    out->node = load_u64(at);
    at = varint_read_only(at + 8, end, &out->boot);
    at = varint_read_only(at, end, &out->seq);
    at = varint_read_only(at, end, &out->floor);
    return out->node != 0 && out->floor <= out->seq ? at : NULL;
}

bool forward_wire_request_read(struct slice *left, struct forward_wire_request *out)
{
    if (left->size < 8) {
        return false;
    }
    const char *end = left->data + left->size;
    uint64_t group = 0;
    uint64_t source = 0;
    *out = (struct forward_wire_request){ .id = load_u64(left->data) };
    const char *at = varint_read_only(left->data + 8, end, &group);
    at = varint_read_only(at, end, &out->term);
    if (at == NULL || at == end || group > UINT32_MAX) {
        return false;
    }
    uint8_t flags = (uint8_t)*at++;
    bool has_origin = (flags & FLAG_HAS_ORIGIN) != 0;
    at = has_origin ? origin_read(at, end, &out->origin) : at;
    at = (flags & FLAG_HAS_SOURCE) != 0 ? varint_read_only(at, end, &source) : at;
    if (at == NULL) {
        return false;
    }
    if (UNLIKELY((source & SOURCE_HAS_SEED) != 0)) {
        if (end - at < 8) {
            return false;
        }
        out->seed = load_u64(at);
        at += 8;
    }
    out->group = (uint32_t)group;
    out->is_shadow = has_origin && (flags & FLAG_WRITE) == 0;
    out->is_write = has_origin || (flags & FLAG_WRITE) != 0;
    out->follows_writes = (flags & FLAG_FOLLOWS_WRITES) != 0;
    out->is_resp = (flags & FLAG_RESP) != 0;
    out->precedes_overlay = (flags & FLAG_GUEST) != 0;
    out->is_step = (flags & FLAG_STEP) != 0;
    out->is_renewed = (flags & FLAG_RENEWED) != 0;
    out->source = (uint16_t)source;
    out->independent_by = (uint32_t)(source >> 16);
    out->lists_keys = (source & SOURCE_LISTS_KEYS) != 0;
    *left = slice_make(at, (size_t)(end - at));
    return true;
}

static void args_reserve(struct command_args *args, uint32_t count)
{
    if (args->capacity < count) {
        uint32_t capacity = args->capacity < 8 ? 8 : args->capacity * 2;
        args->capacity = capacity < count ? count : capacity;
        args->argv = mem_realloc(args->argv, args->capacity * sizeof(args->argv[0]));
    }
}

bool forward_wire_call_read(struct slice *left, struct command_args *args,
                            struct forward_wire_call *out)
{
    struct wire wire = wire_of(*left);
    struct slice name = wire_text(&wire);
    uint64_t count = wire_number(&wire);
    /* An argument takes at least a byte: a count beyond that is a lie. */
    if (wire.has_failed || name.size == 0 || name.size > NAME_BYTES_MAX || count > wire.left.size ||
        count > REQUEST_ARGS_MAX) {
        return false;
    }
    args_reserve(args, (uint32_t)count + 1);
    args->argv[0] = name;
    for (uint32_t i = 1; i <= count; i++) {
        args->argv[i] = wire_text(&wire);
    }
    if (wire.has_failed) {
        return false;
    }
    *out = (struct forward_wire_call){ (uint32_t)count + 1, args->argv, left->size - wire.left.size,
                                       NULL };
    *left = wire.left;
    return true;
}

bool forward_wire_outline_read(struct slice *left, struct slice *out, size_t *out_bytes)
{
    if (LIKELY(left->size == 0 || left->data[0] != 0)) {
        return false;
    }
    struct wire wire = wire_of(*left);
    (void)wire_bytes(&wire, 1);
    struct slice name = wire_text(&wire);
    uint64_t count = wire_number(&wire);
    uint64_t bytes = 0;
    bool is_good = name.size > 0 && name.size <= NAME_BYTES_MAX && count <= REQUEST_ARGS_MAX;
    for (uint64_t i = 0; is_good && i < count; i++) {
        uint64_t size = wire_number(&wire);
        is_good = !wire.has_failed && size <= STRING_BYTES_MAX;
        bytes += size;
    }
    if (!is_good || bytes == 0) {
        return false;
    }
    *out = slice_make(left->data, left->size - wire.left.size);
    *out_bytes = bytes;
    *left = wire.left;
    return true;
}

struct forward_wire_call forward_wire_outline_fill(struct slice outline, struct spool *spool,
                                                   struct command_args *args)
{
    struct wire wire = wire_of(outline);
    (void)wire_bytes(&wire, 1);
    struct slice name = wire_text(&wire);
    uint32_t argc = (uint32_t)wire_number(&wire) + 1;
    size_t at = 0;
    args_reserve(args, argc);
    args->argv[0] = name;
    for (uint32_t i = 1; i < argc; i++) {
        args->argv[i] = slice_make(spool->bytes.data + at, wire_number(&wire));
        at += args->argv[i].size;
    }
    ASSERT(at == spool->bytes.size);
    return (struct forward_wire_call){ argc, args->argv, outline.size + at, spool };
}

bool forward_wire_answer_read(struct slice *left, struct forward_wire_answer *out)
{
    struct wire wire = wire_of(*left);
    *out = (struct forward_wire_answer){ .id = wire_fixed(&wire, 8) };
    uint8_t byte = (uint8_t)wire_fixed(&wire, 1);
    unsigned kind = byte & ~(unsigned)(FORWARD_ANSWER_APPLIED | FORWARD_ANSWER_RESULT);
    if (wire.has_failed || kind >= FORWARD_ANSWER_KINDS) {
        return false;
    }
    out->kind = (enum forward_answer_kind)kind;
    out->applied = (byte & FORWARD_ANSWER_APPLIED) != 0 ? wire_number(&wire) : 0;
    out->is_result = (byte & FORWARD_ANSWER_RESULT) != 0;
    if (out->kind != FORWARD_ANSWER_REFUSED) {
        out->version = wire_number(&wire);
        out->resp = wire_text(&wire);
    }
    if (wire.has_failed) {
        return false;
    }
    *left = wire.left;
    return true;
}
