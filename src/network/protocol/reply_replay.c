/*
 * reply_replay.c — saying again what was said before, perhaps in another protocol.
 *
 * The bytes are this program's own encoding, so what does not fit is a broken invariant.
 *
 * Read next: reply.h.
 */
#include "network/protocol/reply.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/text.h"
#include "network/protocol/reply_check.h"

/* One encoded value: its first byte, the rest of its line, and what follows the line. */
struct encoded {
    char kind;
    struct slice line;
    struct slice rest;
};

static struct encoded encoded_read(struct slice resp)
{
    const char *end = memchr(resp.data, '\r', resp.size);
    ASSERT(end != NULL);
    ASSERT(end > resp.data);
    const char *begin = resp.data + 1;
    const char *next = end + 2;
    return (struct encoded){ resp.data[0],
                             { begin, (size_t)(end - begin) },
                             { next, (size_t)(resp.data + resp.size - next) } };
}

static int64_t encoded_number(const struct encoded *value)
{
    int64_t number = 0;
    bool is_number = text_to_i64(value->line, &number);
    ASSERT(is_number);
    return number;
}

/* Takes the bytes of a bulk from what follows its line. */
static struct slice encoded_bulk(struct encoded *value)
{
    size_t size = (size_t)encoded_number(value);
    ASSERT(value->rest.size >= size + 2);
    struct slice bulk = { value->rest.data, size };
    value->rest = (struct slice){ bulk.data + size + 2, value->rest.size - size - 2 };
    return bulk;
}

static void replay_text(struct reply *reply, const struct encoded *value)
{
    char *text = mem_alloc(value->line.size + 1);
    memcpy(text, value->line.data, value->line.size);
    text[value->line.size] = '\0';
    if (value->kind == '+') {
        reply_status(reply, text);
    } else {
        reply_error(reply, text);
    }
    mem_free(text);
}

static void replay_bulk(struct reply *reply, struct encoded *value)
{
    if (value->line.data[0] == '-') {
        reply_null(reply);
        return;
    }
    struct slice bulk = encoded_bulk(value);
    if (value->kind == '=') {
        ASSERT(bulk.size >= 4);
        reply_verbatim(reply, bulk.data, (struct slice){ bulk.data + 4, bulk.size - 4 });
    } else {
        reply_bulk(reply, bulk);
    }
}

static void replay_aggregate(struct reply *reply, const struct encoded *value)
{
    int64_t count = encoded_number(value);
    if (count < 0) {
        reply_null_array(reply);
    } else if (value->kind == '%') {
        reply_map(reply, (uint32_t)count);
    } else if (value->kind == '~') {
        reply_set(reply, (uint32_t)count);
    } else {
        reply_array(reply, (uint32_t)count);
    }
}

static void replay_gap(struct reply *reply, const struct encoded *value)
{
    struct gap *gap = reply->given;
    ASSERT(gap != NULL);
    reply->given = gap->next;
    gap->bytes = (uint64_t)encoded_number(value);
    reply_gap(reply, gap);
}

static void replay_one(struct reply *reply, struct encoded *value);

static void replay_pairs(struct reply *reply, struct encoded *value)
{
    int64_t count = encoded_number(value);
    reply_pairs(reply, (uint32_t)count);
    for (int64_t i = 0; i < count; i++) {
        reply_pair(reply);
        for (int scalar = 0; scalar < 2; scalar++) {
            struct encoded one = encoded_read(value->rest);
            replay_one(reply, &one);
            value->rest = one.rest;
        }
    }
}

/* A name and its value; returns what follows them. */
static struct slice replay_name(struct reply *reply, struct slice resp)
{
    struct encoded name = encoded_read(resp);
    reply_name(reply, encoded_bulk(&name));
    uint32_t gaps = 0;
    size_t size = reply_value_size_gaps(name.rest, &gaps);
    ASSERT(size > 0);
    reply_replay(reply, slice_make(name.rest.data, size));
    return slice_make(name.rest.data + size, name.rest.size - size);
}

static void replay_either(struct reply *reply, struct encoded *value)
{
    struct reply_shapes shapes = reply_either(reply);
    const bool is_wanted[] = { shapes.has_resp2, shapes.has_resp3 };
    for (size_t i = 0; i < ARRAY_COUNT(is_wanted); i++) {
        size_t size = reply_value_size(value->rest);
        ASSERT(size > 0);
        if (is_wanted[i]) {
            reply_replay(reply, slice_make(value->rest.data, size));
        }
        value->rest = slice_make(value->rest.data + size, value->rest.size - size);
    }
}

static void replay_named(struct reply *reply, struct encoded *value)
{
    int64_t count = encoded_number(value);
    reply_named(reply, (uint32_t)count);
    for (int64_t i = 0; i < count; i++) {
        value->rest = replay_name(reply, value->rest);
    }
}

static void replay_one(struct reply *reply, struct encoded *value)
{
    switch (value->kind) {
    case '+':
    case '-':
        replay_text(reply, value);
        break;
    case ':':
        reply_integer(reply, encoded_number(value));
        break;
    case '$':
    case '=':
        replay_bulk(reply, value);
        break;
    case '_':
        reply_null(reply);
        break;
    case '#':
        reply_boolean(reply, value->line.data[0] == 't');
        break;
    case '(':
        reply_big_number(reply, value->line);
        break;
    case ',':
        reply_number(reply, value->line);
        break;
    case '*':
    case '%':
    case '~':
        replay_aggregate(reply, value);
        break;
    case '>':
        replay_pairs(reply, value);
        break;
    case '|':
        replay_named(reply, value);
        break;
    case '?':
        replay_either(reply, value);
        break;
    case '&':
        replay_gap(reply, value);
        break;
    default:
        UNREACHABLE();
    }
}

void reply_another(struct reply *reply, struct slice resp)
{
    ASSERT(reply->owed == 0 && reply->protocol != PROTOCOL_JSON);
    reply->owed = 1;
    reply_replay(reply, resp);
}

void reply_replay_named(struct reply *reply, struct slice resp, uint32_t count)
{
    reply_named(reply, count);
    for (uint32_t i = 0; i < count; i++) {
        struct encoded one = encoded_read(resp);
        ASSERT(one.kind == '|' && encoded_number(&one) == 1);
        resp = replay_name(reply, one.rest);
    }
}

void reply_encoded(struct reply *reply, struct slice value)
{
    ASSERT(reply->protocol != PROTOCOL_JSON && !reply->is_sink && reply->owed > 0);
    reply->owed -= 1;
    buffer_append_slice(reply->out, value);
}

/* Returns what follows the value, or the head of an aggregate. */
__attribute__((noinline)) static struct slice replay_first(struct reply *reply, struct slice resp)
{
    struct encoded value = encoded_read(resp);
    replay_one(reply, &value);
    return value.rest;
}

void reply_replay(struct reply *reply, struct slice resp)
{
    /* Plain values have the same bytes in RESP2 and RESP3. */
    bool is_resp = reply->protocol != PROTOCOL_JSON && !reply->is_sink;
    while (resp.size > 0) {
        size_t size = reply_plain_size(resp);
        if (size == 0 || (!is_resp && resp.data[0] != '+')) {
            resp = replay_first(reply, resp);
            continue;
        }
        if (resp.data[0] == '+') {
            reply_ok(reply);
        } else {
            reply_encoded(reply, slice_make(resp.data, size));
        }
        resp = slice_make(resp.data + size, resp.size - size);
    }
}
