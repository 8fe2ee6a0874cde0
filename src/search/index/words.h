/*
 * words.h — cuts text into words, and compares them.
 *
 * Text is UTF-8.  A byte that is not stands for itself, as a letter.
 */
#pragma once

#include "base/buffer.h"
#include "base/pace.h"

/* Appends the text in lower case. */
void words_fold(struct slice text, struct pace *pace, struct buffer *out);

/* ASCII's spaces, controls and punctuation, except `_` and the backslash, which escapes them. */
static inline bool words_is_separator(char byte)
{
    unsigned c = (unsigned char)byte;
    return c < 0x80 && (c | 0x20) - 'a' >= 26 && c - '0' >= 10 && c != '_' && c != '\\';
}

/* Takes the next word off the text, and leaves it in `out`, unescaped and folded. */
bool words_next(struct slice *text, struct pace *pace, struct buffer *out);

/* Whether at most `edits` insertions, deletions and replacements of characters make them equal. */
bool words_are_near(struct slice one, struct slice other, uint32_t edits);
