/*
 * value.h — a reply as a tree.  It shares no code with the server's encoder.
 */
#pragma once

#include "base/arena.h"
#include "base/buffer.h"

struct value {
    char type;         /* RESP's first byte; '_' for every kind of null, 0: no reply has come */
    struct slice text; /* of all that is no aggregate; a copy in the arena */
    uint32_t count;    /* a map has two for each pair */
    struct value *items;
};

/* Parses the value at the front.  Returns its size; 0: it is not complete. */
size_t value_parse(struct slice bytes, struct arena *arena, struct value *out);
/* Equal values have equal hashes. */
uint64_t value_hash(const struct value *value);
/* The same, whatever the order of its items, which belong together in runs of `step`. */
uint64_t value_hash_unordered(const struct value *value, uint32_t step);
bool value_is(const struct value *value, const char *text);
/* Whether it is an error that contains the word. */
bool value_is_error(const struct value *value, const char *word);
/* On one line, with long texts cut short. */
void value_print(const struct value *value, struct buffer *out);
void text_print(struct slice text, struct buffer *out);
