/*
 * client_format.h — "SET user:%d %s" and its arguments become the words of a request.
 */
#pragma once

#include "base/buffer.h"
#include "minidb/minidb.h"

#include <stdarg.h>

struct client_words {
    struct buffer text;
    struct minidb_text *list; /* owned; into `text` after client_format */
    size_t count, capacity;
};

/* Replaces the contents. */
void client_format(struct client_words *words, const char *format, va_list arguments);
void client_words_free(struct client_words *words);
