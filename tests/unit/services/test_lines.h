/*
 * test_lines.h — commands for test_db.h as lines of words, and their answers as one line.
 */
#pragma once

#include "test_db.h"

#include <stdarg.h>
#include <stdio.h>

/* The answer in RESP2, with a space for each CRLF; valid until the next command. */
__attribute__((format(printf, 2, 3))) static inline const char *say(struct test_db *db,
                                                                    const char *format, ...)
{
    enum { WORDS_MAX = 32 };
    char line[256];
    struct slice words[WORDS_MAX];
    uint32_t count = 0;
    va_list values;
    va_start(values, format);
    (void)vsnprintf(line, sizeof(line), format, values);
    va_end(values);
    for (const char *at = line; *at != '\0' && count < WORDS_MAX; at += strspn(at, " ")) {
        words[count] = slice_make(at, strcspn(at, " "));
        at += words[count++].size;
    }
    test_db_run(db, count, words);
    size_t size = 0;
    for (size_t i = 0; i + 2 < db->out.size; i++) {
        db->out.data[size] = (char)(db->out.data[i] == '\n' ? ' ' : db->out.data[i]);
        size += db->out.data[size] != '\r';
    }
    db->out.data[size] = '\0';
    return db->out.data;
}

static inline bool is(const char *answer, const char *expected)
{
    if (strcmp(answer, expected) != 0) {
        printf("    got \"%s\", not \"%s\"\n", answer, expected);
    }
    return strcmp(answer, expected) == 0;
}
