/*
 * aggregate_cursors.c — see aggregate_cursors.h.  The sections cover ids, the list of cursors,
 * eviction, and reading pages.
 */
#include "request/exec/query/aggregate_cursors.h"

#include "base/assert.h"
#include "base/compare.h"
#include "base/hash.h"
#include "base/mem.h"

#include <stdlib.h>

/* Earlier releases make ids of 53 bits, with the same tag. */
enum { ID_BITS = 46, TAG_BITS = 20 };
/* The connection id given to cursors whose connection has closed.  No real connection has this
 * id. */
enum { CLOSED_CONN = 0 };

struct cursor {
    struct list in_all;
    uint64_t id, index_id, conn_id, user_hash;
    struct search_rows rows;
    /* The offset in rows.bytes at which the next page begins. */
    size_t at;
    uint32_t page_rows, idle_ms;
    uint64_t due_ms;
    bool is_lent;
    /* The cursor's weight for eviction: its size, but at least 1/SEARCH_CURSORS_MAX of the memory
     * for cursors.  The other two are the total weights of its user's and its connection's
     * cursors. */
    uint64_t weight, user_weight, conn_weight;
    size_t user_size;
    char user[] COUNTED_BY(user_size);
};

/* ── ids ─────────────────────────────────────────────────────────────────────────────────────── */

/* Builds a cursor id from random bits and a tag, a hash of the node and those bits.  If two nodes
 * get the same tag, the caller can retry with other random bits. */
static uint64_t id_with_tag(uint64_t node, uint64_t high)
{
    char bytes[sizeof(node)];
    store_u64(bytes, node);
    return high << TAG_BITS | hash_key(slice_make(bytes, sizeof(bytes)), high) >> (64 - TAG_BITS);
}

uint64_t cursor_id_make(uint64_t node, uint64_t random)
{
    return id_with_tag(node, max_u64(random & ((UINT64_C(1) << (ID_BITS - TAG_BITS)) - 1), 1));
}

bool cursor_id_names(uint64_t id, uint64_t node)
{
    return id == id_with_tag(node, id >> TAG_BITS);
}

/* ── the list ────────────────────────────────────────────────────────────────────────────────── */

static struct cursor *cursor_of(struct list *node)
{
    return OWNER_OF(node, struct cursor, in_all);
}

static size_t bytes_of(const struct cursor *cursor)
{
    return sizeof(*cursor) + cursor->user_size + cursor->rows.bytes.capacity;
}

static struct cursor *find(const struct cursors *cursors, uint64_t id)
{
    for (struct list *at = cursors->all.previous; at != &cursors->all; at = at->previous) {
        if (cursor_of(at)->id == id) {
            return cursor_of(at);
        }
    }
    return NULL;
}

static void cursor_enter(struct cursors *cursors, struct cursor *cursor)
{
    cursor->user_weight = cursor->conn_weight = cursor->weight;
    for (struct list *at = cursors->all.next; at != &cursors->all; at = at->next) {
        struct cursor *other = cursor_of(at);
        if (other->user_hash == cursor->user_hash) {
            other->user_weight += cursor->weight;
            cursor->user_weight += other->weight;
        }
        if (other->conn_id == cursor->conn_id) {
            other->conn_weight += cursor->weight;
            cursor->conn_weight += other->weight;
        }
    }
    list_push(&cursors->all, &cursor->in_all);
    cursors->count++;
    cursors->bytes += bytes_of(cursor);
}

static void cursor_end(struct cursors *cursors, struct cursor *cursor)
{
    list_remove(&cursor->in_all);
    for (struct list *at = cursors->all.next; at != &cursors->all; at = at->next) {
        struct cursor *other = cursor_of(at);
        other->user_weight -= other->user_hash == cursor->user_hash ? cursor->weight : 0;
        other->conn_weight -= other->conn_id == cursor->conn_id ? cursor->weight : 0;
    }
    ASSERT(cursors->count > 0 && cursors->bytes >= bytes_of(cursor));
    cursors->count--;
    cursors->bytes -= bytes_of(cursor);
    cursors->due_ms = cursors->count > 0 ? cursors->due_ms : UINT64_MAX;
    buffer_free(&cursor->rows.bytes);
    mem_free(cursor);
}

static void cursor_touch(struct cursors *cursors, struct cursor *cursor, uint64_t now_ms)
{
    list_remove(&cursor->in_all);
    list_push(&cursors->all, &cursor->in_all);
    cursor->due_ms = now_ms + cursor->idle_ms;
    cursors->due_ms = min_u64(cursors->due_ms, cursor->due_ms);
}

void cursors_init(struct cursors *cursors)
{
    *cursors = (struct cursors){ .due_ms = UINT64_MAX };
    list_init(&cursors->all);
}

void cursors_deinit(struct cursors *cursors)
{
    cursors_expire(cursors, UINT64_MAX);
    ASSERT(cursors->count == 0 && cursors->bytes == 0);
}

bool cursors_have(const struct cursors *cursors, uint64_t id)
{
    return find(cursors, id) != NULL;
}

void cursors_expire(struct cursors *cursors, uint64_t now_ms)
{
    if (now_ms < cursors->due_ms) {
        return;
    }
    cursors->due_ms = UINT64_MAX;
    for (struct list *at = cursors->all.next; at != &cursors->all;) {
        struct cursor *cursor = cursor_of(at);
        at = at->next;
        if (now_ms >= cursor->due_ms) {
            cursor_end(cursors, cursor);
        } else {
            cursors->due_ms = min_u64(cursors->due_ms, cursor->due_ms);
        }
    }
}

/* ── limits ──────────────────────────────────────────────────────────────────────────────────── */

static bool holds_more(const struct cursor *one, const struct cursor *other)
{
    return one->user_hash != other->user_hash ? one->user_weight > other->user_weight
                                              : one->conn_weight > other->conn_weight;
}

/* Returns the cursor to evict: the least recently used one of the user or connection that holds
 * most.  Returns `new` if nobody holds more than its owner. */
static struct cursor *next_to_go(const struct cursors *cursors, struct cursor *new)
{
    struct cursor *chosen = new;
    for (struct list *at = cursors->all.next; at != &cursors->all; at = at->next) {
        chosen = holds_more(cursor_of(at), chosen) ? cursor_of(at) : chosen;
    }
    return chosen;
}

static bool make_room(struct cursors *cursors, struct cursor *new, uint64_t room_bytes)
{
    while (cursors->count > SEARCH_CURSORS_MAX || cursors->bytes > room_bytes) {
        struct cursor *cursor = next_to_go(cursors, new);
        bool is_refused = cursor == new;
        cursor_end(cursors, cursor);
        if (is_refused) {
            return false;
        }
    }
    return true;
}

bool cursors_are_full(const struct cursors *cursors, const struct search_rows *rows,
                      uint64_t room_bytes)
{
    return cursors->count >= SEARCH_CURSORS_MAX ||
           cursors->bytes + sizeof(struct cursor) + rows->bytes.size > room_bytes;
}

void cursors_note_conns(struct cursors *cursors, const uint64_t *ids, size_t count)
{
    uint64_t weight = 0;
    for (struct list *at = cursors->all.next; at != &cursors->all; at = at->next) {
        struct cursor *cursor = cursor_of(at);
        if (count == 0 ||
            bsearch(&cursor->conn_id, ids, count, sizeof(*ids), compare_u64) == NULL) {
            cursor->conn_id = CLOSED_CONN;
            weight += cursor->weight;
        }
    }
    for (struct list *at = cursors->all.next; at != &cursors->all; at = at->next) {
        if (cursor_of(at)->conn_id == CLOSED_CONN) {
            cursor_of(at)->conn_weight = weight;
        }
    }
}

bool cursors_open(struct cursors *cursors, const struct cursor_opening *opening,
                  struct search_rows *rows, uint64_t room_bytes, uint64_t now_ms)
{
    ASSERT(opening->id != 0 && opening->page_rows > 0);
    struct cursor *cursor = mem_alloc(sizeof(*cursor) + opening->user.size);
    *cursor = (struct cursor){
        .id = opening->id,
        .index_id = opening->index_id,
        .conn_id = opening->conn_id,
        .user_hash = hash_key(opening->user, 0),
        .rows = *rows,
        .page_rows = opening->page_rows,
        .idle_ms = opening->idle_ms,
        .user_size = opening->user.size,
    };
    slice_copy(cursor->user, opening->user);
    *rows = (struct search_rows){ 0 };
    bool lasts = cursor->rows.count > cursor->page_rows;
    if (lasts) {
        struct buffer *bytes = &cursor->rows.bytes;
        bytes->data = mem_realloc(bytes->data, bytes->size);
        bytes->capacity = bytes->size;
    }
    cursor->weight = max_u64(bytes_of(cursor), room_bytes / SEARCH_CURSORS_MAX);
    cursor_enter(cursors, cursor);
    cursor_touch(cursors, cursor, now_ms);
    return !lasts || make_room(cursors, cursor, room_bytes);
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

enum cursor_outcome cursors_read(struct cursors *cursors, const struct cursor_call *call,
                                 uint64_t index_id, uint64_t now_ms, struct buffer *out)
{
    cursors_expire(cursors, now_ms);
    struct cursor *cursor = find(cursors, call->id);
    if (cursor == NULL || cursor->index_id != index_id ||
        !slice_equal(slice_make(cursor->user, cursor->user_size), call->user)) {
        return CURSOR_MISSING;
    }
    if (!call->deletes && cursor->is_lent) {
        return CURSOR_BUSY;
    }
    if (!call->deletes) {
        cursor->page_rows = call->rows != 0 ? call->rows : cursor->page_rows;
        search_rows_page(&cursor->rows, cursor->id, cursor->page_rows, &cursor->at, out);
    }
    if (call->deletes || cursor->at == cursor->rows.bytes.size) {
        cursor_end(cursors, cursor);
        return CURSOR_ENDED;
    }
    cursor->is_lent = true;
    cursor_touch(cursors, cursor, now_ms);
    return CURSOR_PAGE_UNACKNOWLEDGED;
}

void cursors_acknowledge_page(struct cursors *cursors, uint64_t id, bool has_arrived)
{
    struct cursor *cursor = find(cursors, id);
    if (cursor != NULL && cursor->is_lent) {
        cursor->is_lent = false;
        if (!has_arrived) {
            cursor_end(cursors, cursor);
        }
    }
}
