/*
 * scan.c — see scan.h.
 */
#include "document/scan.h"

#include "base/text.h"
#include "document/pages.h"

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

/* ── eight bytes at a time, without branches, so that all texts take about the same time ─────── */

static const uint64_t ONES = DOC_EACH_BYTE(1);

/* With zeros beyond the end. */
static inline uint64_t word_at(const char *at, const char *end)
{
    if (LIKELY(end - at >= 8)) {
        return load_u64(at);
    }
    uint64_t word = 0;
    while (end > at) {
        word = word << 8 | (unsigned char)*--end;
    }
    return word;
}

/* 1 in each byte that is equal, and 0 in the others. */
static inline uint64_t marks_of(uint64_t word, char byte)
{
    word ^= DOC_EACH_BYTE((unsigned char)byte);
    return ~(((word & DOC_EACH_BYTE(0x7f)) + DOC_EACH_BYTE(0x7f)) | word) >> 7 & ONES;
}

/* Marks the quotes that are not escaped.  *carry is 1 if the last word ended within an escape.
 * Every other backslash of a run begins an escape, and adding 1 to a run's first byte clears it. */
static inline uint64_t quotes_of(uint64_t word, uint64_t *carry)
{
    const uint64_t even = UINT64_C(0x0001000100010001);
    uint64_t runs = (marks_of(word, '\\') & ~*carry) * 0xff;
    uint64_t odd_runs = runs + (runs & ~(runs << 8) & even);
    uint64_t escapes = runs & (odd_runs ^ even) & ONES;
    uint64_t escaped = escapes << 8 | *carry;
    *carry = escapes >> 56;
    return marks_of(word, '"') & ~escaped;
}

const char *doc_skip_string_rest(const char *at, const char *end)
{
    uint64_t carry = 0;
    for (ptrdiff_t i = 0; i < end - at; i += 8) {
        uint64_t quotes = quotes_of(word_at(at + i, end), &carry);
        if (quotes != 0) {
            return at + i + __builtin_ctzll(quotes) / 8 + 1;
        }
    }
    return end;
}

/* From after an opening bracket to after its closing one.  Multiplying marks by ONES gives each
 * byte the number of marks up to it. */
static const char *skip_body(const char *at, const char *end)
{
    uint64_t depth = 1;
    uint64_t carry = 0;
    uint64_t in_strings = 0;
    for (ptrdiff_t i = 0; i < end - at; i += 8) {
        uint64_t word = word_at(at + i, end);
        in_strings = (quotes_of(word, &carry) + (in_strings >> 56)) * ONES & ONES;
        word |= DOC_EACH_BYTE(0x20) | in_strings << 7;
        uint64_t opened = marks_of(word, '{') * ONES;
        uint64_t closed = marks_of(word, '}') * ONES;
        uint64_t found = doc_bytes_below((opened + (depth < 9 ? depth : 9) * ONES) ^ closed, 1);
        if (found != 0) {
            return at + i + __builtin_ctzll(found) / 8 + 1;
        }
        depth += (opened >> 56) - (closed >> 56);
    }
    return end;
}

/* Compares only the opening quote, the name's first and last byte, and the colon. */
bool doc_may_hold(struct slice text, struct slice name)
{
    const char *end = text.data + text.size;
    size_t last = name.size - 2;
    for (size_t i = 0; i + name.size < text.size; i += 8) {
        const char *at = text.data + i;
        uint64_t differences =
            (word_at(at, end) ^ DOC_EACH_BYTE('"')) |
            (word_at(at + 1, end) ^ DOC_EACH_BYTE((unsigned char)name.data[1])) |
            (word_at(at + last, end) ^ DOC_EACH_BYTE((unsigned char)name.data[last])) |
            (word_at(at + name.size, end) ^ DOC_EACH_BYTE(':'));
        if (doc_bytes_below(differences, 1) != 0) {
            return true;
        }
    }
    return memchr(text.data, DOC_REFERENCE, text.size) != NULL;
}

/* ── values and escapes ──────────────────────────────────────────────────────────────────────── */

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
    return skip_body(at + 1, end);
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
