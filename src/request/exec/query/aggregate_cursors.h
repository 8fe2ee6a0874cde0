/*
 * aggregate_cursors.h — the results of FT.AGGREGATE that clients read page by page.
 *
 * A cursor holds the whole result, and is stored on the node that merged it.  Its id identifies
 * that node, so any other node can ask it for a page.
 *
 * A page stays unacknowledged (CURSOR_PAGE_UNACKNOWLEDGED) until the node that asked for it
 * confirms that it has reached the client's connection.  The next read waits for that confirmation,
 * and without it the cursor ends.  So a retry after an error never skips a page.
 *
 * When a node has no room for another cursor, it evicts cursors of the user who holds most, in
 * favour of a user who holds less.  The same rule applies among the connections of one user, where
 * all closed connections count as one.
 *
 * This module uses no clock and no sockets.
 */
#pragma once

#include "base/list.h"
#include "search/result/result.h"
#include "wire/search_query_wire.h"

struct cursors {
    /* All cursors, with the most recently used one at the end. */
    struct list all;
    uint32_t count;
    uint64_t bytes;
    /* No cursor reaches its idle timeout before this time. */
    uint64_t due_ms;
};

void cursors_init(struct cursors *cursors);
void cursors_deinit(struct cursors *cursors);

/* Returns an id for a cursor of `node`.  The id is never 0, and has at most 14 digits, which
 * Lua prints exactly. */
uint64_t cursor_id_make(uint64_t node, uint64_t random);
/* Returns true if `node` has made this cursor id.  It is also true for about one in a million other
 * nodes. */
bool cursor_id_names(uint64_t id, uint64_t node);

struct cursor_opening {
    uint64_t id, index_id, conn_id;
    struct slice user;
    uint32_t page_rows, idle_ms;
};

/* Returns true if opening a cursor with these rows may evict other cursors.  The caller should then
 * first call cursors_note_conns with the ids of the open connections, in ascending order. */
bool cursors_are_full(const struct cursors *cursors, const struct search_rows *rows,
                      uint64_t room_bytes);
void cursors_note_conns(struct cursors *cursors, const uint64_t *ids, size_t count);
/* Opens a cursor, which takes ownership of the rows.  Returns false if they do not fit into
 * `room_bytes`.  A cursor with only one page is always opened, and must be read at once. */
[[nodiscard]] bool cursors_open(struct cursors *cursors, const struct cursor_opening *opening,
                                struct search_rows *rows, uint64_t room_bytes, uint64_t now_ms);
bool cursors_have(const struct cursors *cursors, uint64_t id);

enum cursor_outcome {
    /* The cursor does not exist, or belongs to another user or another index. */
    CURSOR_MISSING,
    /* The cursor's previous page has not been acknowledged yet. */
    CURSOR_BUSY,
    /* A page was read, and the caller must report with cursors_acknowledge_page whether it has
     * arrived. */
    CURSOR_PAGE_UNACKNOWLEDGED,
    /* The cursor was closed, because its last page was read or the call asked to delete it. */
    CURSOR_ENDED,
};

/* Reads or deletes the cursor that `call` names.  If a page is read, it is appended to `out`. */
enum cursor_outcome cursors_read(struct cursors *cursors, const struct cursor_call *call,
                                 uint64_t index_id, uint64_t now_ms, struct buffer *out);
/* Reports whether the cursor's last page has reached the client, and closes the cursor if not.  The
 * cursor may no longer exist. */
void cursors_acknowledge_page(struct cursors *cursors, uint64_t id, bool has_arrived);
void cursors_expire(struct cursors *cursors, uint64_t now_ms);
