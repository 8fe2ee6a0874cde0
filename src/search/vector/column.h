/*
 * column.h — an array in pages, so that growing never copies much.  Only the first page moves.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { VECTOR_COLUMN_PAGE_ITEMS = 4096 };

struct vector_column {
    char **pages;
    size_t capacity; /* items */
};

static inline void *vector_column_at(const struct vector_column *column, uint32_t at,
                                     size_t item_bytes)
{
    return column->pages[at / VECTOR_COLUMN_PAGE_ITEMS] +
           at % VECTOR_COLUMN_PAGE_ITEMS * item_bytes;
}

static inline uint32_t *vector_column_u32(const struct vector_column *column, uint32_t at)
{
    return vector_column_at(column, at, sizeof(uint32_t));
}

/* Makes room for item `at`; new items are zero.  Returns the bytes added. */
size_t vector_column_reserve(struct vector_column *column, uint32_t at, size_t item_bytes);
void vector_column_free(struct vector_column *column);
