/*
 * scan.c — see scan.h.
 */
#include "document/scan.h"

#include "base/text.h"

static const char controls[] = "\b\f\n\r\t";
static const char letters[] = "bfnrt";

/* Square and curly brackets differ in one bit. */
static bool is_opening(char byte)
{
    return (byte | 0x20) == '{';
}

static bool is_closing(char byte)
{
    return (byte | 0x20) == '}';
}

const char *doc_skip_value(const char *at, const char *end)
{
    if (at < end && *at == '"') {
        return doc_skip_string(at, end);
    }
    if (at == end || !is_opening(*at)) {
        while (at < end && *at != ',' && !is_closing(*at)) {
            at++;
        }
        return at;
    }
    int depth = 1;
    for (at++; at < end && depth > 0;) {
        if (*at == '"') {
            at = doc_skip_string(at, end);
        } else {
            depth += is_opening(*at) - is_closing(*at);
            at++;
        }
    }
    return at;
}

/* The size of the escape at `at`, or else 1. */
static size_t unit_size(const char *at, const char *end)
{
    return *at != '\\' || end - at < 2 ? 1 : at[1] == 'u' && end - at >= 6 ? 6 : 2;
}

uint32_t doc_count(char form, struct slice body)
{
    uint32_t count = 0;
    if (form != '"') {
        for (; body.size > 0; count++) {
            (void)doc_take_child(&body, form == '{');
        }
        return count;
    }
    const char *end = body.data + body.size;
    const char *at = body.size > 0 ? memchr(body.data, '\\', body.size) : NULL;
    at = at != NULL ? at : end;
    for (count = (uint32_t)(at - body.data); at < end; count++) {
        at += unit_size(at, end);
    }
    return count;
}

size_t doc_string_prefix(struct slice body, size_t least)
{
    if (body.size <= least) {
        return body.size;
    }
    const char *escape = memchr(body.data, '\\', least);
    size_t size = escape != NULL ? (size_t)(escape - body.data) : least;
    while (size < least) {
        size += unit_size(body.data + size, body.data + body.size);
    }
    return size;
}

int32_t doc_hex(const char *at, const char *end, int digits)
{
    int32_t value = 0;
    for (int i = 0; i < digits; i++) {
        char digit = i < end - at ? text_lower(at[i]) : ' ';
        if ((digit < '0' || digit > '9') && (digit < 'a' || digit > 'f')) {
            return -1;
        }
        value = value * 16 + (digit <= '9' ? digit - '0' : digit - 'a' + 10);
    }
    return value;
}

/* What a backslash and this byte stand for. */
static char unescaped(char byte)
{
    const char *letter = memchr(letters, byte, sizeof(letters) - 1);
    return letter != NULL ? controls[letter - letters] : byte;
}

size_t doc_unescape(struct slice body, char *to)
{
    const char *end = body.data + body.size;
    size_t size = 0;
    for (const char *at = body.data; at < end;) {
        size_t unit = unit_size(at, end);
        to[size++] = unit == 1 ? *at : unit == 2 ? unescaped(at[1]) : (char)doc_hex(at + 4, end, 2);
        at += unit;
    }
    return size;
}

void doc_escape(struct buffer *out, struct slice bytes)
{
    static const char hex[] = "0123456789abcdef";
    for (size_t i = 0; i < bytes.size; i++) {
        char byte = bytes.data[i];
        if (byte == '"' || byte == '\\') {
            buffer_append_byte(out, '\\');
        }
        if ((unsigned char)byte >= ' ') {
            buffer_append_byte(out, byte);
            continue;
        }
        const char *control = memchr(controls, byte, sizeof(controls) - 1);
        char letter = control != NULL ? letters[control - controls] : 'u';
        const char escape[] = { '\\', letter, '0', '0', hex[byte >> 4], hex[byte & 15] };
        buffer_append(out, escape, control != NULL ? 2 : sizeof(escape));
    }
}

void doc_quote(struct buffer *out, struct slice bytes)
{
    buffer_append_byte(out, '"');
    doc_escape(out, bytes);
    buffer_append_byte(out, '"');
}

static void append_code_point(struct buffer *out, int32_t code)
{
    static const int32_t leads[] = { 0, 0, 0xc0, 0xe0, 0xf0 };
    size_t size = code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x10000 ? 3 : 4;
    char bytes[4];
    for (size_t i = size - 1; i > 0; i--, code >>= 6) {
        bytes[i] = (char)(0x80 | (code & 0x3f));
    }
    bytes[0] = (char)(leads[size] | code);
    doc_escape(out, slice_make(bytes, size));
}

static int32_t code_unit(const char *at, const char *end)
{
    return end - at >= 2 && at[0] == '\\' && at[1] == 'u' ? doc_hex(at + 2, end, 4) : -1;
}

const char *doc_take_escape(const char *at, const char *end, char quote, struct buffer *out)
{
    enum { HIGH = 0xd800, LOW = 0xdc00, SURROGATES = 0x400 };
    if (end - at >= 2 &&
        (at[1] == quote || at[1] == '\\' || at[1] == '/' || unescaped(at[1]) != at[1])) {
        append_code_point(out, unescaped(at[1]));
        return at + 2;
    }
    int32_t code = code_unit(at, end);
    if (code < 0 || (code >= LOW && code < LOW + SURROGATES)) {
        return NULL;
    }
    if (code >= HIGH && code < LOW) {
        at += 6;
        int32_t low = code_unit(at, end);
        if (low < LOW || low >= LOW + SURROGATES) {
            return NULL;
        }
        code = 0x10000 + (code - HIGH) * SURROGATES + (low - LOW);
    }
    append_code_point(out, code);
    return at + 6;
}
