/*
 * row_cell.h — a cell, which is the value of one column in one result row, and its binary encoding.
 *
 * An encoded cell starts with its kind as one byte.  A number continues with its 8 bytes, a text
 * with its size and bytes, and a list with its count, its size and its encoded elements.  Lists do
 * not nest.  Equal cells have equal encodings.
 */
#pragma once

#include "base/text.h"
#include "base/wire_reader.h"
#include "search/result/work_budget.h"

enum cell_kind {
    /* The row has no value in this column, so the column is left out of the reply. */
    CELL_MISSING,
    CELL_NULL,
    CELL_NUMBER,
    CELL_TEXT,
    CELL_LIST,
};

struct cell {
    enum cell_kind kind;
    /* The number of elements, if the cell is a list. */
    uint32_t count;
    double number;
    /* The bytes of a text, or the encoded elements of a list.  The cell does not own them. */
    struct slice bytes;
};

static inline struct cell cell_null(void)
{
    return (struct cell){ .kind = CELL_NULL };
}

static inline struct cell cell_number(double number)
{
    return (struct cell){ .kind = CELL_NUMBER, .number = number };
}

static inline struct cell cell_text(struct slice text)
{
    return (struct cell){ .kind = CELL_TEXT, .bytes = text };
}

static inline struct cell cell_list(struct slice elements, uint32_t count)
{
    return (struct cell){ .kind = CELL_LIST, .count = count, .bytes = elements };
}

static inline bool cell_is_absent(struct cell cell)
{
    return cell.kind <= CELL_NULL;
}

/* Converts a number cell, or a text cell that spells a number, to a double.  Returns false for any
 * other cell. */
[[nodiscard]] bool cell_to_number(struct cell cell, double *out);
/* Returns a cell's text.  A number is formatted into `room` as replies show it.  Other kinds give
 * the empty text. */
struct slice cell_to_text(struct cell cell, char room[TEXT_DOUBLE_BYTES_MAX]);
bool cell_is_true(struct cell cell);
/* Compares two cells in a total order.  Missing values, nulls and NaN come last in both
 * directions. */
int cell_compare(const struct cell *a, const struct cell *b, bool is_descending);

void cell_write(struct search_work *work, struct cell cell, struct buffer *out);
/* Appends the encoded cells to `out`, and charges their bytes to the memory budget.  It stops early
 * if the search fails. */
void cells_write(struct search_work *work, const struct cell *cells, uint32_t count,
                 struct buffer *out);
struct cell cell_read(struct wire *wire);
/* Decodes a cell from untrusted bytes.  Unlike cell_read, it also validates the elements of a
 * list. */
struct cell cell_read_checked(struct search_work *work, struct wire *wire);
