/*
 * scan.h — moves through canonical text (document.h), and converts its strings.
 *
 * Nothing is validated here, but no text makes these functions read past its end.
 *
 * A canonical string escapes only quotes, backslashes and control characters: as \b \f \n \r \t,
 * or else as \u00xx in lower case.
 */
#pragma once

#include "base/buffer.h"
#include "base/endian.h"

#define DOC_EACH_BYTE(byte) (UINT64_C(0x0101010101010101) * (byte))

/* The top bit is set in the first byte of the word that is below `bound`, and in none before it. */
static inline uint64_t doc_bytes_below(uint64_t word, unsigned bound)
{
    return (word - DOC_EACH_BYTE(bound)) & ~word & DOC_EACH_BYTE(0x80);
}

/* Likewise for a quote or a backslash. */
static inline uint64_t doc_bytes_special(uint64_t word)
{
    return doc_bytes_below(word ^ DOC_EACH_BYTE('"'), 1) |
           doc_bytes_below(word ^ DOC_EACH_BYTE('\\'), 1);
}

/* From within a string, but not within an escape, to after its closing quote. */
const char *doc_skip_string_rest(const char *at, const char *end);

/* From the opening quote to after the closing one. */
static inline const char *doc_skip_string(const char *at, const char *end)
{
    for (at++; end - at >= 8; at += 8) {
        uint64_t found = doc_bytes_special(load_u64(at));
        if (found != 0) {
            at += __builtin_ctzll(found) / 8;
            return *at == '"' ? at + 1 : doc_skip_string_rest(at, end);
        }
    }
    return doc_skip_string_rest(at, end);
}

const char *doc_skip_value(const char *at, const char *end);

/* The *body* of a container or string: its text without the brackets or quotes. */
static inline struct slice doc_inside(struct slice text)
{
    return slice_make(text.data + 1, text.size >= 2 ? text.size - 2 : 0);
}

struct doc_child {
    struct slice name; /* with its quotes */
    struct slice value;
};

/* Takes the first child and its comma off a body that is not empty. */
static inline struct doc_child doc_take_child(struct slice *body, bool has_name)
{
    const char *at = body->data;
    const char *end = at + body->size;
    const char *colon = has_name ? doc_skip_string(at, end) : at;
    const char *value = colon + (has_name && colon < end);
    const char *comma = doc_skip_value(value, end);
    const char *next = comma + (comma < end);
    *body = slice_make(next, (size_t)(end - next));
    return (struct doc_child){ { at, (size_t)(colon - at) }, { value, (size_t)(comma - value) } };
}

/* False: no member at any depth of the text has this name, and it has no references to pages. */
bool doc_may_hold(struct slice text, struct slice name);

/* The children in a body, or the bytes of a string.  `form` is the opening bracket or quote. */
uint32_t doc_count(char form, struct slice body);
/* The size of the shortest prefix of a string's body that has `least` bytes and whole escapes. */
size_t doc_string_prefix(struct slice body, size_t least);

/* Decodes the body of a string, and returns the size.  `to` may be body.data. */
size_t doc_unescape(struct slice body, char *to);
/* Appends UTF-8 as the body of a canonical string, or as a whole one. */
void doc_escape(struct buffer *out, struct slice bytes);
void doc_quote(struct buffer *out, struct slice bytes);
/* Reads the untrusted escape whose backslash is at `at`, and appends its canonical form.  Returns
 * the byte after it; NULL: it is invalid. */
const char *doc_take_escape(const char *at, const char *end, char quote, struct buffer *out);
/* The value of so many untrusted hexadecimal digits, at most 6; -1: there are fewer. */
int32_t doc_hex(const char *at, const char *end, int digits);
