/*
 * rdb_file.c — see rdb_file.h.
 */
#include "rdb/rdb_file.h"

#include "base/assert.h"
#include "base/crc64.h"
#include "base/endian.h"
#include "rdb/rdb_payload.h"

#include <stdio.h>

enum opcode {
    OPCODE_SLOT_INFO = 0xf4,
    OPCODE_FUNCTION = 0xf5,
    OPCODE_FUNCTION_OLD = 0xf6,
    OPCODE_MODULE = 0xf7,
    OPCODE_IDLE = 0xf8,
    OPCODE_FREQUENCY = 0xf9,
    OPCODE_ABOUT = 0xfa,
    OPCODE_SIZES = 0xfb,
    OPCODE_EXPIRY_MS = 0xfc,
    OPCODE_EXPIRY = 0xfd,
    OPCODE_DATABASE = 0xfe,
    OPCODE_END = 0xff,
};

enum { HEAD_BYTES = 9, CRC_BYTES = 8, CRC_VERSION_MIN = 5, SHAPE_DEPTH_MAX = 4 };

/* How to pass over a value, by its first byte.
 *
 *   l a length   s a string   d a score as text   4 8 R so many bytes, R 16   m data of a module
 *   [...] a length, and what stands between as often */
static const char *const shapes[] = {
    [0] = "s",
    [1] = "[s]",
    [2] = "[s]",
    [3] = "[sd]",
    [4] = "[ss]",
    [5] = "[s8]",
    [7] = "m",
    [9] = "s",
    [10] = "s",
    [11] = "s",
    [12] = "s",
    [13] = "s",
    [14] = "[s]",
    [15] = "[ss]lll[sll[R8l][s8[R]]]", /* streams: entries, ids, groups with what is pending */
    [16] = "s",
    [17] = "s",
    [18] = "[ls]",
    [19] = "[ss]llllllll[slll[R8l][s8[R]]]",
    [20] = "s",
    [21] = "[ss]llllllll[slll[R8l][s88[R]]]",
    [22] = "[lss]", /* hashes whose fields expire */
    [23] = "s",
    [24] = "8[lss]",
    [25] = "8s",
};

/* ── passing over ────────────────────────────────────────────────────────────────────────────── */

static bool skip(struct slice *rest, uint64_t bytes)
{
    struct slice skipped;
    return rdb_take(rest, bytes, &skipped);
}

static bool skip_length(struct slice *rest)
{
    uint64_t length = 0;
    return rdb_take_length(rest, &length);
}

static bool skip_string(struct slice *rest)
{
    uint64_t size = 0;
    unsigned first = rest->size > 0 ? (unsigned char)rest->data[0] : 0;
    if (first >= 0xc0 && first <= 0xc2) { /* integers of 1, 2 and 4 bytes */
        return skip(rest, 1 + (UINT64_C(1) << (first - 0xc0)));
    }
    if (first == 0xc3) { /* compressed: two sizes */
        return skip(rest, 1) && rdb_take_length(rest, &size) && skip_length(rest) &&
               skip(rest, size);
    }
    return rdb_take_length(rest, &size) && skip(rest, size);
}

static bool skip_score(struct slice *rest)
{
    enum { SCORE_SPECIAL = 253 }; /* nan and the infinite ones */
    unsigned size = rest->size > 0 ? (unsigned char)rest->data[0] : 0;
    return skip(rest, size >= SCORE_SPECIAL ? 1 : 1 + size);
}

/* A row of what each says by its number: an end, integers, a float, a double, a string. */
static bool skip_module_data(struct slice *rest)
{
    enum { MODULE_END, MODULE_SIGNED, MODULE_UNSIGNED, MODULE_FLOAT, MODULE_DOUBLE, MODULE_STRING };
    uint64_t kind = MODULE_STRING;
    bool is_good = true;
    while (is_good && kind != MODULE_END) {
        is_good = rdb_take_length(rest, &kind) && kind <= MODULE_STRING;
        if (is_good && (kind == MODULE_SIGNED || kind == MODULE_UNSIGNED)) {
            is_good = skip_length(rest);
        } else if (is_good && (kind == MODULE_FLOAT || kind == MODULE_DOUBLE)) {
            is_good = skip(rest, kind == MODULE_FLOAT ? 4 : 8);
        } else if (is_good && kind == MODULE_STRING) {
            is_good = skip_string(rest);
        }
    }
    return is_good;
}

static bool skip_one(struct slice *rest, char what)
{
    switch (what) {
    case 'l':
        return skip_length(rest);
    case 's':
        return skip_string(rest);
    case 'd':
        return skip_score(rest);
    case '8':
        return skip(rest, 8);
    case 'R':
        return skip(rest, 16);
    case 'm':
        return skip_length(rest) && skip_module_data(rest);
    default:
        UNREACHABLE();
    }
}

/* Behind the bracket that closes the one before `at`. */
static const char *shape_close(const char *at)
{
    for (uint32_t open = 1; open > 0; at++) {
        open += *at == '[';
        open -= *at == ']';
    }
    return at;
}

static bool skip_value(struct slice *rest, const char *shape)
{
    struct {
        const char *begin;
        uint64_t left;
    } loops[SHAPE_DEPTH_MAX] = { 0 };
    uint32_t depth = 0;
    while (*shape != '\0') {
        if (*shape == '[') {
            uint64_t count = 0;
            if (!rdb_take_length(rest, &count)) {
                return false;
            }
            shape += 1;
            if (count == 0) {
                shape = shape_close(shape);
                continue;
            }
            ASSERT(depth < SHAPE_DEPTH_MAX);
            loops[depth].begin = shape;
            loops[depth++].left = count;
        } else if (*shape == ']') {
            ASSERT(depth > 0);
            loops[depth - 1].left -= 1;
            bool is_over = loops[depth - 1].left == 0;
            shape = is_over ? shape + 1 : loops[depth - 1].begin;
            depth -= is_over;
        } else if (!skip_one(rest, *shape++)) {
            return false;
        }
    }
    return true;
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

bool rdb_file_begin(struct rdb_file *file, struct slice bytes)
{
    *file = (struct rdb_file){ .bytes = bytes, .rest = bytes };
    struct slice head;
    if (!rdb_take(&file->rest, HEAD_BYTES, &head) || memcmp(head.data, "REDIS", 5) != 0) {
        file->wrong = "this is no RDB file";
        return false;
    }
    for (uint32_t i = 5; i < HEAD_BYTES; i++) {
        if (head.data[i] < '0' || head.data[i] > '9') {
            file->wrong = "this is no RDB file";
            return false;
        }
        file->version = file->version * 10 + (uint32_t)(head.data[i] - '0');
    }
    if (file->version == 0 || file->version > RDB_FILE_VERSION_MAX) {
        file->wrong = "its version is newer than what this program reads (12)";
        return false;
    }
    return true;
}

void rdb_file_free(struct rdb_file *file)
{
    buffer_free(&file->room);
}

uint64_t rdb_file_offset(const struct rdb_file *file)
{
    return file->bytes.size - file->rest.size;
}

static bool take_expiry(struct slice *rest, unsigned opcode, uint64_t *out_ms)
{
    struct slice time;
    if (!rdb_take(rest, opcode == OPCODE_EXPIRY_MS ? 8 : 4, &time)) {
        return false;
    }
    *out_ms = opcode == OPCODE_EXPIRY_MS ? load_u64(time.data) : load_u32(time.data) * 1000ull;
    return true;
}

static bool take_database(struct rdb_file *file, struct slice *rest)
{
    uint64_t database = 0;
    bool is_good = rdb_take_length(rest, &database) && database <= UINT32_MAX;
    file->database = is_good ? (uint32_t)database : file->database;
    return is_good;
}

/* What is no key, but for expiry and the end. */
static bool take_opcode(struct rdb_file *file, struct slice *rest, unsigned opcode)
{
    switch (opcode) {
    case OPCODE_DATABASE:
        return take_database(file, rest);
    case OPCODE_ABOUT:
        return skip_value(rest, "ss");
    case OPCODE_SIZES:
        return skip_value(rest, "ll");
    case OPCODE_SLOT_INFO:
        return skip_value(rest, "lll");
    case OPCODE_IDLE:
        return skip_length(rest);
    case OPCODE_FREQUENCY:
        return skip(rest, 1);
    case OPCODE_FUNCTION:
        file->functions += 1;
        return skip_string(rest);
    case OPCODE_MODULE:
        file->modules += 1;
        return skip_value(rest, "llm"); /* m begins with a length */
    default:
        return false;
    }
}

static bool take_record(struct rdb_file *file, struct slice *rest, unsigned form,
                        struct rdb_record *record)
{
    struct rdb_reader reader = { .rest = *rest, .bytes_left = UINT32_MAX };
    if (form >= ARRAY_COUNT(shapes) || shapes[form] == NULL ||
        !rdb_take_string(&reader, &file->room, &record->key)) {
        return false;
    }
    *rest = reader.rest;
    record->form = (unsigned char)form;
    record->value.data = rest->data;
    bool is_good = skip_value(rest, shapes[form]);
    record->value.size = (size_t)(rest->data - record->value.data);
    record->database = file->database;
    return is_good;
}

enum rdb_file_result rdb_file_next(struct rdb_file *file, struct rdb_record *out)
{
    *out = (struct rdb_record){ .bytes.data = file->rest.data };
    struct slice rest = file->rest;
    struct slice byte;
    bool is_good = true;
    while (is_good && rdb_take(&rest, 1, &byte)) {
        unsigned opcode = (unsigned char)byte.data[0];
        if (opcode == OPCODE_END) {
            file->rest = rest;
            return RDB_FILE_END;
        }
        if (opcode < OPCODE_SLOT_INFO) {
            if (!take_record(file, &rest, opcode, out)) {
                break;
            }
            out->bytes.size = (size_t)(rest.data - out->bytes.data);
            file->rest = rest;
            return RDB_FILE_RECORD;
        }
        is_good = opcode == OPCODE_EXPIRY_MS || opcode == OPCODE_EXPIRY
                      ? take_expiry(&rest, opcode, &out->expire_ms)
                      : take_opcode(file, &rest, opcode);
    }
    file->wrong = "it is damaged or cut short";
    return RDB_FILE_DAMAGED;
}

bool rdb_file_is_whole(const struct rdb_file *file)
{
    if (file->version < CRC_VERSION_MIN) {
        return true;
    }
    if (file->rest.size < CRC_BYTES) {
        return false;
    }
    uint64_t crc = load_u64(file->rest.data);
    size_t size = (size_t)(file->rest.data - file->bytes.data);
    return crc == 0 || crc == crc64(0, file->bytes.data, size);
}

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

void rdb_put_head(struct buffer *out)
{
    buffer_printf(out, "REDIS%04d", (int)RDB_VERSION);
}

void rdb_put_database(struct buffer *out, uint32_t database)
{
    buffer_append_byte(out, (char)OPCODE_DATABASE);
    rdb_put_length(out, database);
}

void rdb_put_expiry(struct buffer *out, uint64_t expire_ms)
{
    buffer_append_byte(out, (char)OPCODE_EXPIRY_MS);
    store_u64(buffer_reserve(out, 8), expire_ms);
    out->size += 8;
}

void rdb_put_end(struct buffer *out, uint64_t crc)
{
    buffer_append_byte(out, (char)OPCODE_END);
    store_u64(buffer_reserve(out, CRC_BYTES), crc);
    out->size += CRC_BYTES;
}
