/*
 * cli_word_list.h — words of the command line: a tool's operands, or the values of an option that
 * may be repeated.
 */
#pragma once

#include "base/array.h"

#include <stdint.h>

struct cli_word_list {
    /* The array is owned, but the words are not. */
    const char **items;
    uint32_t count, capacity;
};

static inline void cli_word_list_add(struct cli_word_list *list, const char *word)
{
    ARRAY_RESERVE(list->items, list->count, list->capacity, 8);
    list->items[list->count++] = word;
}
