/*
 * column.c — see column.h.
 */
#include "search/vector/column.h"

#include "base/mem.h"

enum { PAGE_ITEMS = VECTOR_COLUMN_PAGE_ITEMS, FIRST_ITEMS = 8 };

size_t vector_column_reserve(struct vector_column *column, uint32_t at, size_t item_bytes)
{
    size_t before = column->capacity;
    while (at >= column->capacity) {
        size_t page = column->capacity / PAGE_ITEMS;
        size_t held = column->capacity % PAGE_ITEMS;
        if (held == 0) {
            column->pages = mem_realloc(column->pages, (page + 1) * sizeof(char *));
            column->pages[page] = NULL;
        }
        size_t more = page > 0 ? PAGE_ITEMS : held > 0 ? held : FIRST_ITEMS;
        column->pages[page] = mem_realloc(column->pages[page], (held + more) * item_bytes);
        memset(column->pages[page] + held * item_bytes, 0, more * item_bytes);
        column->capacity += more;
    }
    return (column->capacity - before) * item_bytes;
}

void vector_column_free(struct vector_column *column)
{
    for (size_t page = 0; page * PAGE_ITEMS < column->capacity; page++) {
        mem_free(column->pages[page]);
    }
    mem_free(column->pages);
}
