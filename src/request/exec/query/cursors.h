/*
 * cursors.h — the rows of aggregates that clients read page by page.
 *
 * A cursor has the whole result, and lies on the node that merged it.  Its id names that node, so
 * any other can ask it for a page.
 *
 * A page is only *lent* until its asker says that it has reached the client's connection.  The next
 * read waits for that, and without it the cursor ends.  So no error lets a retry skip a page.
 *
 * When a node is full, a user's cursors give way to those of a user who holds less.  So do a
 * connection's among the connections of one user, where all that have closed count as one.
 *
 * It knows no clock and no sockets.
 */
#pragma once

#include "base/list.h"
#include "search/result/result.h"
#include "wire/query_wire.h"

struct cursors {
    struct list all; /* the one that was used last at the end */
    uint32_t count;
    uint64_t bytes;
    uint64_t due_ms; /* none has been idle for too long before this */
};

void cursors_init(struct cursors *cursors);
void cursors_deinit(struct cursors *cursors);

/* An id for a cursor of this node: never 0, and exact as a double. */
uint64_t cursor_id_make(uint64_t node, uint64_t random);
/* True for the node that made it, and for about one in a million of the others. */
bool cursor_id_names(uint64_t id, uint64_t node);

struct cursor_opening {
    uint64_t id, index_id, conn_id;
    struct slice user;
    uint32_t page_rows, idle_ms;
};

/* Whether one more with these rows may displace others.  Then cursors_note_conns should come first:
 * it gets the ids of the open connections, in ascending order. */
bool cursors_are_full(const struct cursors *cursors, const struct search_rows *rows,
                      uint64_t room_bytes);
void cursors_note_conns(struct cursors *cursors, const uint64_t *ids, size_t count);
/* Takes the rows.  False: they do not fit into `room_bytes`.  A cursor of one page is always
 * opened, and has to be read at once. */
MUST_USE bool cursors_open(struct cursors *cursors, const struct cursor_opening *opening,
                           struct search_rows *rows, uint64_t room_bytes, uint64_t now_ms);
bool cursors_have(const struct cursors *cursors, uint64_t id);

enum cursor_outcome {
    CURSOR_MISSING, /* or it is another user's, or of another index */
    CURSOR_BUSY,    /* a page is lent */
    CURSOR_LENT,    /* cursors_settle has to follow */
    CURSOR_ENDED,   /* by its last page, or as the call asks */
};

/* Appends the page, if there is one. */
enum cursor_outcome cursors_read(struct cursors *cursors, const struct cursor_call *call,
                                 uint64_t index_id, uint64_t now_ms, struct buffer *out);
/* The cursor may have ended meanwhile. */
void cursors_settle(struct cursors *cursors, uint64_t id, bool has_arrived);
void cursors_expire(struct cursors *cursors, uint64_t now_ms);
