/*
 * json_text_scanner.c — see json_text_scanner.h.
 */
#include "document/json_text_scanner.h"

#include "base/json_string.h"
#include "base/text.h"
#include "document/paged_json_format.h"

#include <utf8proc.h>

static const char controls[] = "\b\f\n\r\t";
static const char letters[] = "bfnrt";

/* Returns true for '[' and '{', which differ only in the bit 0x20. */
static bool is_opening(char byte)
{
    return (byte | 0x20) == '{';
}

static bool is_closing(char byte)
{
    return (byte | 0x20) == '}';
}

/* ── sixteen bytes at a time, with few branches, so that no text takes much longer ───────────── */

enum { BLOCK_BYTES = 16 };
typedef char block __attribute__((vector_size(BLOCK_BYTES)));
typedef uint64_t words __attribute__((vector_size(BLOCK_BYTES)));

/* Loads eight bytes from `at`, padding with zeros beyond `end`. */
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

static inline block block_at(const char *at, const char *end)
{
    if (LIKELY(end - at >= BLOCK_BYTES)) {
        return (block)(words){ load_u64(at), load_u64(at + 8) };
    }
    return (block)(words){ word_at(at, end), end - at > 8 ? word_at(at + 8, end) : 0 };
}

/* Returns a mask with one bit set for each byte of the block that equals `byte`. */
static inline uint32_t marks_of(block bytes, char byte)
{
#if defined(__SSE2__)
    return (uint32_t)__builtin_ia32_pmovmskb128((block)(bytes == byte));
#else
    words bits = (words)(bytes == byte) & UINT64_C(0x8040201008040201);
    return (uint32_t)(bits[0] * DOC_EACH_BYTE(1) >> 56 | bits[1] * DOC_EACH_BYTE(1) >> 56 << 8);
#endif
}

/* Returns a mask of the block's unescaped quotes.  *carry is 1 if the previous block ended inside
 * an escape.  In a run of backslashes every second one starts an escape, and adding 1 at a run's
 * first bit clears the run. */
static inline uint32_t quotes_of(block bytes, uint32_t *carry)
{
    const uint32_t even = 0x5555;
    uint32_t runs = marks_of(bytes, '\\') & ~*carry;
    uint32_t odd_runs = runs + (runs & ~(runs << 1) & even);
    uint32_t escaped = (runs & (odd_runs ^ even)) << 1 | *carry;
    *carry = escaped >> BLOCK_BYTES;
    return marks_of(bytes, '"') & ~escaped;
}

const char *doc_skip_string_rest(const char *at, const char *end)
{
    uint32_t carry = 0;
    for (ptrdiff_t i = 0; i < end - at; i += BLOCK_BYTES) {
        uint32_t quotes = quotes_of(block_at(at + i, end), &carry);
        if (quotes != 0) {
            return at + i + __builtin_ctz(quotes) + 1;
        }
    }
    return end;
}

/* Returns the prefix XOR of a block's mask: a bit is set if an odd number of bits is set up to and
 * including it. */
static inline uint32_t parities_of(uint32_t marks)
{
    marks ^= marks << 1;
    marks ^= marks << 2;
    marks ^= marks << 4;
    return marks ^ marks << 8;
}

/* Returns the position after a container's closing bracket, starting just after its opening
 * bracket.  Inlining this function would slow down the skipping of numbers and strings. */
__attribute__((noinline)) static const char *skip_body(const char *at, const char *end)
{
    int64_t depth = 1;
    uint32_t carry = 0;
    uint32_t in_strings = 0;
    for (ptrdiff_t i = 0; i < end - at; i += BLOCK_BYTES) {
        block bytes = block_at(at + i, end);
        in_strings = parities_of(quotes_of(bytes, &carry) ^ (in_strings >> (BLOCK_BYTES - 1) & 1));
        uint32_t opening = marks_of(bytes | 0x20, '{');
        uint32_t brackets = (opening | marks_of(bytes | 0x20, '}')) & ~in_strings;
        for (; brackets != 0; brackets &= brackets - 1) {
            int place = __builtin_ctz(brackets);
            depth += 2 * (int64_t)(opening >> place & 1) - 1;
            if (depth == 0) {
                return at + i + place + 1;
            }
        }
    }
    return end;
}

/* The search compares only the opening quote, the name's first and last byte, and the colon, so it
 * can give false positives. */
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

/* Returns the size of the escape sequence at `at`, or 1 for an ordinary byte. */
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

/* Returns the character that the escape of a backslash followed by `byte` stands for. */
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

const char *doc_take_escape(const char *at, const char *end, char quote, struct buffer *out)
{
    int32_t code_point = 0;
    at = json_escape_read(at, end, quote, &code_point);
    if (at != NULL) {
        char bytes[4];
        size_t size = (size_t)utf8proc_encode_char(code_point, (utf8proc_uint8_t *)bytes);
        doc_escape(out, slice_make(bytes, size));
    }
    return at;
}
