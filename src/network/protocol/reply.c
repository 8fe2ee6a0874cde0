/*
 * reply.c — the vocabulary in RESP; JSON is in reply_json.c.
 *
 * `owed` counts the values a complete reply still needs: one at first, and an aggregate of n adds
 * n - 1.  A command that writes too much or too little is caught at once, in whatever protocol.
 *
 * Read next: reply.h, reply_json.c.
 */
#include "network/protocol/reply.h"

#include "base/assert.h"
#include "base/text.h"
#include "network/protocol/reply_json.h"

#include <math.h>
#include <stdarg.h>
#include <stdckdint.h>
#include <stdio.h>

enum { ERROR_TEXT_MAX = 1024 };

void reply_begin(struct reply *reply, enum protocol protocol, struct buffer *out, struct slice id)
{
    ASSERT(protocol != PROTOCOL_UNKNOWN);
    reply->protocol = protocol;
    reply->out = out;
    reply->is_error = false;
    reply->is_result = false;
    reply->is_sink = false;
    reply->is_kept = false;
    reply->sum = 0;
    reply->start = out->size;
    reply->owed = 1;
    reply->error_size = 0;
    reply->id = id;
    reply->version = 0;
    reply->depth = 0;
    reply->gaps_left = 0;
    reply->gaps = NULL;
    reply->given = NULL;
    reply->is_bare = false;
    reply->wants_comma = false;
}

void reply_begin_bare(struct reply *reply, enum protocol protocol, struct buffer *out)
{
    reply_begin(reply, protocol, out, (struct slice){ 0 });
    reply->is_bare = true;
}

void reply_begin_sink(struct reply *reply)
{
    memset(reply, 0, offsetof(struct reply, left));
    reply->protocol = PROTOCOL_RESP2;
    reply->is_sink = true;
    reply->owed = 1;
}

void reply_begin_kept(struct reply *reply, struct buffer *out)
{
    reply_begin(reply, PROTOCOL_RESP3, out, (struct slice){ 0 });
    reply->is_kept = true;
}

void reply_retract(struct reply *reply)
{
    if (reply->is_sink) {
        reply_begin_sink(reply);
        return;
    }
    bool is_kept = reply->is_kept;
    gaps_release(reply->gaps);
    reply->out->size = reply->start;
    reply_begin(reply, reply->protocol, reply->out, reply->id);
    reply->is_kept = is_kept;
}

void reply_end(struct reply *reply)
{
    ASSERT(reply->owed == 0);
    if (reply->protocol == PROTOCOL_JSON && !reply->is_sink && !reply->is_bare) {
        reply_json_end(reply);
    }
}

void reply_version(struct reply *reply, uint64_t version)
{
    reply->version = version;
}

/* Counts one value; false when it is not to be encoded. */
static inline bool value_begin(struct reply *reply)
{
    ASSERT(reply->owed > 0);
    reply->owed -= 1;
    return LIKELY(!reply->is_sink);
}

static inline bool is_json(const struct reply *reply)
{
    return UNLIKELY(reply->protocol == PROTOCOL_JSON);
}

static inline void put(struct reply *reply, const char *bytes, size_t size)
{
    memcpy(buffer_reserve(reply->out, size), bytes, size);
    reply->out->size += size;
}

/* "<sign><number>\r\n" */
static inline void put_number(struct reply *reply, char sign, int64_t value)
{
    char *begin = buffer_reserve(reply->out, TEXT_I64_BYTES_MAX + 3);
    char *to = begin;
    *to++ = sign;
    if (LIKELY((uint64_t)value < 10)) {
        *to++ = (char)('0' + value);
    } else {
        to += text_from_i64(value, to);
    }
    memcpy(to, "\r\n", 2);
    reply->out->size += (size_t)(to + 2 - begin);
}

/* "$<size>\r\n<bytes>\r\n"; `prefix` (may be empty) belongs to the value. */
static inline void put_bulk(struct reply *reply, char sign, struct slice prefix, struct slice value)
{
    size_t size = prefix.size + value.size;
    char *begin = buffer_reserve(reply->out, size + TEXT_I64_BYTES_MAX + 5);
    char *to = begin;
    *to++ = sign;
    to += text_from_u64(size, to);
    memcpy(to, "\r\n", 2);
    to += 2;
    if (prefix.size > 0) {
        memcpy(to, prefix.data, prefix.size);
        to += prefix.size;
    }
    if (value.size > 0) {
        memcpy(to, value.data, value.size);
        to += value.size;
    }
    memcpy(to, "\r\n", 2);
    reply->out->size += (size_t)(to + 2 - begin);
}

/* ── scalars ─────────────────────────────────────────────────────────────────────────────────── */

void reply_ok(struct reply *reply)
{
    if (UNLIKELY(!value_begin(reply))) {
        return;
    }
    if (is_json(reply)) {
        reply_json_string(reply, slice_from("OK"));
    } else {
        put(reply, "+OK\r\n", 5);
    }
}

void reply_status(struct reply *reply, const char *status)
{
    struct slice text = slice_from(status);
    if (!value_begin(reply)) {
        return;
    }
    if (is_json(reply)) {
        reply_json_string(reply, text);
    } else {
        buffer_append_byte(reply->out, '+');
        buffer_append_slice(reply->out, text);
        buffer_append(reply->out, "\r\n", 2);
    }
}

void reply_integer(struct reply *reply, int64_t value)
{
    if (UNLIKELY(!value_begin(reply))) {
        /* A wrapped sum is better than undefined behaviour; no command gets near. */
        (void)ckd_add(&reply->sum, reply->sum, value);
    } else if (is_json(reply)) {
        char text[TEXT_I64_BYTES_MAX];
        reply_json_token(reply, slice_make(text, text_from_i64(value, text)));
    } else {
        put_number(reply, ':', value);
    }
}

void reply_bulk(struct reply *reply, struct slice value)
{
    if (UNLIKELY(!value_begin(reply))) {
        return;
    }
    if (is_json(reply)) {
        reply_json_string(reply, value);
    } else {
        put_bulk(reply, '$', (struct slice){ 0 }, value);
    }
}

void reply_text(struct reply *reply, const char *value)
{
    reply_bulk(reply, slice_from(value));
}

void reply_verbatim(struct reply *reply, const char format[3], struct slice value)
{
    if (reply->protocol != PROTOCOL_RESP3) {
        reply_bulk(reply, value);
    } else if (value_begin(reply)) {
        char prefix[4] = { format[0], format[1], format[2], ':' };
        put_bulk(reply, '=', slice_make(prefix, sizeof(prefix)), value);
    }
}

void reply_big_number(struct reply *reply, struct slice digits)
{
    if (reply->protocol != PROTOCOL_RESP3) {
        reply_bulk(reply, digits);
    } else if (value_begin(reply)) {
        buffer_append_byte(reply->out, '(');
        buffer_append_slice(reply->out, digits);
        buffer_append(reply->out, "\r\n", 2);
    }
}

static void reply_nothing(struct reply *reply, const char *resp2)
{
    if (UNLIKELY(!value_begin(reply))) {
        return;
    }
    if (is_json(reply)) {
        reply_json_token(reply, slice_from("null"));
    } else if (reply->protocol == PROTOCOL_RESP3 && !(reply->is_kept && resp2[0] == '*')) {
        put(reply, "_\r\n", 3);
    } else {
        put(reply, resp2, 5);
    }
}

void reply_null(struct reply *reply)
{
    reply_nothing(reply, "$-1\r\n");
}

void reply_null_array(struct reply *reply)
{
    reply_nothing(reply, "*-1\r\n");
}

bool reply_is_null(const struct reply *reply)
{
    size_t size = reply_size(reply);
    if (size < 3 || reply->is_error) {
        return false;
    }
    const char *bytes = reply->out->data + reply->start;
    if (is_json(reply)) {
        return size >= 4 && memcmp(bytes + size - 4, "null", 4) == 0;
    }
    return bytes[0] == '_' || memcmp(bytes, "*-1", 3) == 0 || memcmp(bytes, "$-1", 3) == 0;
}

void reply_boolean(struct reply *reply, bool value)
{
    if (!value_begin(reply)) {
        return;
    }
    if (is_json(reply)) {
        reply_json_token(reply, slice_from(value ? "true" : "false"));
    } else if (reply->protocol == PROTOCOL_RESP3) {
        put(reply, value ? "#t\r\n" : "#f\r\n", 4);
    } else {
        put(reply, value ? ":1\r\n" : ":0\r\n", 4);
    }
}

void reply_double(struct reply *reply, double value)
{
    char text[TEXT_DOUBLE_BYTES_MAX];
    struct slice digits = slice_make(text, text_from_double(value, text));
    if (!is_json(reply)) {
        reply_number(reply, digits);
    } else if (!value_begin(reply)) {
        return;
    } else if (isfinite(value)) {
        reply_json_token(reply, digits);
    } else {
        reply_json_string(reply, digits);
    }
}

void reply_number(struct reply *reply, struct slice digits)
{
    if (is_json(reply)) { /* which has a syntax of its own */
        double value = 0;
        reply_double(reply, text_to_double(digits, &value) ? value : (double)NAN);
        return;
    }
    if (!value_begin(reply)) {
        return;
    }
    if (reply->protocol == PROTOCOL_RESP3) {
        buffer_append_byte(reply->out, ',');
        buffer_append_slice(reply->out, digits);
        buffer_append(reply->out, "\r\n", 2);
    } else {
        put_bulk(reply, '$', (struct slice){ 0 }, digits);
    }
}

/* ── errors ──────────────────────────────────────────────────────────────────────────────────── */

/* An error is one line of text, and in JSON valid UTF-8, whatever a client put into it. */
static void error_clean(char *text, size_t size, bool ascii_only)
{
    for (size_t i = 0; i < size; i++) {
        bool is_break = text[i] == '\r' || text[i] == '\n';
        bool is_foreign = ascii_only && (unsigned char)text[i] >= 0x80;
        text[i] = is_break ? ' ' : is_foreign ? '?' : text[i];
    }
}

/* An error is the top-level value when nothing was written before it. */
static void error_write(struct reply *reply, const char *message)
{
    size_t size = strlen(message);
    ASSERT(size > 0);
    if (!value_begin(reply)) {
        reply->is_error = true;
        return;
    }
    struct buffer *out = reply->out;
    reply->is_error = reply->is_error || out->size == reply->start;
    if (is_json(reply)) {
        struct buffer clean = { 0 };
        buffer_append(&clean, message, size);
        error_clean(clean.data, size, !text_is_utf8(slice_make(message, size)));
        reply_json_error(reply, buffer_slice(&clean));
        buffer_free(&clean);
        return;
    }
    char *to = buffer_reserve(out, size + 3);
    *to = '-';
    memcpy(to + 1, message, size);
    error_clean(to + 1, size, /* ascii_only= */ false);
    memcpy(to + 1 + size, "\r\n", 2);
    reply->error_at = out->size + 1;
    reply->error_size = size;
    out->size += size + 3;
}

struct slice reply_error_text(const struct reply *reply)
{
    if (reply->error_size == 0) {
        return (struct slice){ "", 0 };
    }
    return (struct slice){ reply->out->data + reply->error_at, reply->error_size };
}

void reply_error(struct reply *reply, const char *message)
{
    error_write(reply, message);
}

void reply_verrorf(struct reply *reply, const char *format, va_list args)
{
    char text[ERROR_TEXT_MAX];
    (void)vsnprintf(text, sizeof(text), format, args);
    error_write(reply, text);
}

void reply_errorf(struct reply *reply, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    reply_verrorf(reply, format, args);
    va_end(args);
}

/* ── aggregates ──────────────────────────────────────────────────────────────────────────────── */

static void aggregate_begin(struct reply *reply, char resp2, char resp3, bool is_map,
                            uint64_t count)
{
    bool encoded = value_begin(reply);
    uint64_t values = is_map ? count * 2 : count;
    reply->owed += values;
    if (!encoded) {
        return;
    }
    if (is_json(reply)) {
        reply_json_aggregate(reply, is_map, values);
    } else if (reply->protocol == PROTOCOL_RESP3) {
        put_number(reply, resp3, (int64_t)count);
    } else {
        put_number(reply, resp2, (int64_t)values);
    }
}

void reply_array(struct reply *reply, uint32_t count)
{
    aggregate_begin(reply, '*', '*', /* is_map= */ false, count);
}

void reply_map(struct reply *reply, uint32_t pairs)
{
    aggregate_begin(reply, '*', '%', /* is_map= */ true, pairs);
}

void reply_set(struct reply *reply, uint32_t count)
{
    aggregate_begin(reply, '*', '~', /* is_map= */ false, count);
}

void reply_push(struct reply *reply, uint32_t count)
{
    ASSERT(!reply->is_kept);
    aggregate_begin(reply, '*', '>', /* is_map= */ false, count);
}

void reply_by_pushes(struct reply *reply)
{
    if (is_json(reply)) {
        reply_ok(reply);
    } else {
        (void)value_begin(reply);
    }
}

/* Kept, pairs are "><count>" with the scalars behind it: either form can be made of that. */
void reply_pairs(struct reply *reply, uint32_t count)
{
    bool is_flat = reply->is_kept || reply->protocol == PROTOCOL_RESP2;
    aggregate_begin(reply, '*', reply->is_kept ? '>' : '*', /* is_map= */ is_flat, count);
}

void reply_pair(struct reply *reply)
{
    if (!reply->is_kept && reply->protocol != PROTOCOL_RESP2) {
        reply_array(reply, 2);
    }
}

/* Kept, it is a map whose head is "|<count>". */
void reply_named(struct reply *reply, uint32_t count)
{
    bool is_map = reply->protocol != PROTOCOL_RESP2;
    aggregate_begin(reply, '*', reply->is_kept ? '|' : '%', is_map, count);
}

void reply_name(struct reply *reply, struct slice name)
{
    if (reply->protocol == PROTOCOL_RESP2) {
        reply_array(reply, 2);
    }
    reply_bulk(reply, name);
}

struct reply_shapes reply_either(struct reply *reply)
{
    if (reply->is_kept) {
        aggregate_begin(reply, '?', '?', /* is_map= */ false, 2);
    }
    bool is_resp2 = reply->protocol == PROTOCOL_RESP2;
    return (struct reply_shapes){ .has_resp2 = is_resp2 || reply->is_kept, .has_resp3 = !is_resp2 };
}

void reply_bulk_slice(struct buffer *out, enum protocol protocol, struct slice slice, size_t offset,
                      size_t size)
{
    bool is_last = offset + slice.size == size;
    if (protocol == PROTOCOL_JSON) {
        reply_json_slice(out, slice, offset == 0, is_last);
        return;
    }
    if (offset == 0) {
        buffer_printf(out, "$%zu\r\n", size);
    }
    buffer_append_slice(out, slice);
    buffer_append_text(out, is_last ? "\r\n" : "");
}

void reply_gap(struct reply *reply, struct gap *gap)
{
    bool is_encoded = value_begin(reply);
    ASSERT(is_encoded && reply->gaps_left > 0);
    reply->gaps_left -= 1;
    gap->protocol = reply->protocol;
    gap->at = is_json(reply) ? reply_json_gap(reply) : reply_size(reply);
    gap->next = NULL;
    *gaps_end(&reply->gaps) = gap;
    if (reply->is_kept) {
        put_number(reply, '&', (int64_t)gap->bytes);
    }
}

void reply_field_text(struct reply *reply, const char *name, const char *value)
{
    reply_text(reply, name);
    reply_text(reply, value == NULL ? "" : value);
}

void reply_field_integer(struct reply *reply, const char *name, uint64_t value)
{
    reply_text(reply, name);
    reply_integer(reply, value > INT64_MAX ? INT64_MAX : (int64_t)value);
}

void reply_field_double(struct reply *reply, const char *name, double value)
{
    reply_text(reply, name);
    reply_double(reply, value);
}

void reply_field_boolean(struct reply *reply, const char *name, bool value)
{
    reply_text(reply, name);
    reply_boolean(reply, value);
}

void reply_verbatim_buffer(struct reply *reply, struct buffer *text)
{
    reply_verbatim(reply, "txt", buffer_slice(text));
    buffer_free(text);
}
