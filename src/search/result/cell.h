/*
 * cell.h — the value of one column in one row, and its encoding.
 *
 * Encoded, a cell is its kind as a byte, and then: for a number its 8 bytes; for a text its size
 * and bytes; for a list its count, its size and its encoded elements.  Lists do not nest.  Equal
 * cells have equal encodings.
 */
#pragma once

#include "base/text.h"
#include "base/wire.h"
#include "search/result/work.h"

enum cell_kind {
    CELL_MISSING, /* left out of the reply */
    CELL_NULL,
    CELL_NUMBER,
    CELL_TEXT,
    CELL_LIST,
};

struct cell {
    enum cell_kind kind;
    uint32_t count; /* of a list */
    double number;
    struct slice bytes; /* a text, or the encoded elements of a list; borrowed */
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

/* A text that spells a number is one, too. */
MUST_USE bool cell_to_number(struct cell cell, double *out);
/* A text, or a number as replies show it, in `room`.  Other kinds give the empty text. */
struct slice cell_to_text(struct cell cell, char room[TEXT_DOUBLE_BYTES_MAX]);
bool cell_is_true(struct cell cell);
/* A total order.  Absent values and NaN come last in both directions. */
int cell_compare(const struct cell *a, const struct cell *b, bool is_descending);

void cell_write(struct search_work *work, struct cell cell, struct buffer *out);
/* Appends the cells and holds their bytes.  It stops when the work fails. */
void cells_write(struct search_work *work, const struct cell *cells, uint32_t count,
                 struct buffer *out);
struct cell cell_read(struct wire *wire);
/* For untrusted bytes: also checks the elements of a list. */
struct cell cell_read_checked(struct search_work *work, struct wire *wire);
