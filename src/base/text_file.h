/*
 * text_file.h — what editors add to a text file without showing it: a byte order mark at its start,
 * and blank lines at its end.
 *
 * A password from such a file keeps its mark, because other nodes, stored hashes and encrypted keys
 * may have those very bytes.  The code that uses the password tries it without the mark as well.
 */
#pragma once

#include "base/slice.h"

#define BYTE_ORDER_MARK "\xEF\xBB\xBF"

static inline struct slice text_without_mark(struct slice text)
{
    size_t size = strlen(BYTE_ORDER_MARK);
    return slice_begins(text, BYTE_ORDER_MARK) ? slice_make(text.data + size, text.size - size)
                                               : text;
}

/* Returns the password as an editor shows it, or NULL if that is the same or empty. */
static inline const char *password_as_shown(const char *password)
{
    struct slice shown = text_without_mark(slice_from(password != NULL ? password : ""));
    return shown.size > 0 && shown.data != password ? shown.data : NULL;
}

/* Finds the first line, without its end.  False: a later line is not blank. */
static inline bool text_only_line(struct slice text, struct slice *out_line)
{
    size_t size = 0;
    while (size < text.size && text.data[size] != '\n') {
        size++;
    }
    for (size_t at = size; at < text.size; at++) {
        if (text.data[at] == '\0' || strchr(" \t\r\n", text.data[at]) == NULL) {
            return false;
        }
    }
    *out_line = slice_make(text.data, size - (size > 0 && text.data[size - 1] == '\r'));
    return true;
}
