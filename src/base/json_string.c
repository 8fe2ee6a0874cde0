/*
 * json_string.c — see json_string.h.
 */
#include "base/json_string.h"

#include "base/text.h"

#include <utf8proc.h>

enum { UNIT_BYTES = 6, HIGH = 0xd800, LOW = 0xdc00, SURROGATES = 0x400 };

/* Returns the value of the \uXXXX at `at`, or -1 if there is none. */
static int32_t code_unit(const char *at, const char *end)
{
    int32_t unit = end - at >= UNIT_BYTES && at[0] == '\\' && at[1] == 'u' ? 0 : -1;
    for (int i = 2; unit >= 0 && i < UNIT_BYTES; i++) {
        int digit = text_hex_digit(at[i]);
        unit = digit < 0 ? -1 : unit * 16 + digit;
    }
    return unit;
}

const char *json_escape_read(const char *at, const char *end, char quote, int32_t *out_code_point)
{
    static const char letters[] = "\\/bfnrt", meanings[] = "\\/\b\f\n\r\t";
    if (end - at < 2) {
        return NULL;
    }
    const char *letter = at[1] != quote ? memchr(letters, at[1], sizeof(letters) - 1) : NULL;
    if (at[1] == quote || letter != NULL) {
        *out_code_point = (unsigned char)(letter != NULL ? meanings[letter - letters] : quote);
        return at + 2;
    }
    int32_t code = code_unit(at, end);
    if (code < 0 || (code >= LOW && code < LOW + SURROGATES)) {
        return NULL;
    }
    if (code >= HIGH && code < LOW) {
        at += UNIT_BYTES;
        int32_t low = code_unit(at, end);
        if (low < LOW || low >= LOW + SURROGATES) {
            return NULL;
        }
        code = 0x10000 + (code - HIGH) * SURROGATES + (low - LOW);
    }
    *out_code_point = code;
    return at + UNIT_BYTES;
}

bool json_string_decode(struct slice body, struct buffer *out)
{
    const char *at = body.data, *end = at + body.size;
    /* No escape is shorter than what it stands for. */
    char *to = buffer_reserve(out, body.size);
    while (at < end) {
        const char *stop = text_find_special(at, end, ' ', '"', '\\');
        to = mempcpy(to, at, (size_t)(stop - at));
        if (stop == end) {
            break;
        }
        int32_t code_point = 0;
        at = *stop == '\\' ? json_escape_read(stop, end, '"', &code_point) : NULL;
        if (at == NULL) {
            return false;
        }
        to += utf8proc_encode_char(code_point, (utf8proc_uint8_t *)to);
    }
    out->size = (size_t)(to - out->data);
    return text_is_utf8(body);
}
