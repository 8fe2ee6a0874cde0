/*
 * result.h — turns the hits of an index into the reply to a search request.
 *
 * A *partial* is one node's serialised result for a set of partitions.  Partials that together
 * cover every partition once are merged into the reply, in any order.
 *
 * Both search_partial and search_merge may yield to the event loop.  The source has to show the
 * index and the keys as of one moment throughout (search/index_snapshot.h).
 *
 * Read next: query/plan.h, partial_result.c, merge_node_results.c.
 */
#pragma once

#include "network/protocol/reply.h"
#include "search/index/index.h"
#include "search/query/request.h"

/* The time and memory that one search call may use.  The caller sets all members except `bytes` and
 * `error`. */
struct search_budget {
    struct pace *pace;
    /* The seed for hash tables, which must be secret from clients. */
    uint64_t seed;
    /* The memory limit.  The call fails if it needs more. */
    uint64_t bytes_max;
    /* The memory that the call currently holds, including its output.  It may be read while the
     * call is paused. */
    uint64_t bytes;
    /* The reason why the call returned false, which includes being cancelled. */
    struct search_error error;
};

struct cold_page;
struct keyspace;

struct search_source {
    struct search_index *index;
    const struct index_partitions *partitions;
    uint64_t now_ms;
    /* The word statistics summed over all nodes, or NULL to use only those of `partitions`. */
    const uint64_t *statistics;
    /* True if no other partial result will be merged with this one, so the rows before LIMIT's
     * offset can be skipped without loading them. */
    bool is_whole;
    /* Returns the entry from which the key's document was made, or NULL.  The search uses the entry
     * at once, before it yields. */
    const struct kv_entry *(*find)(void *context, struct slice key, uint32_t partition);
    /* The keyspace if values may be cold (on disk only), or else NULL.  await_page then yields
     * until a batch of values has been read, and frees the batch's keys. */
    const struct keyspace *cold_keyspace;
    void (*await_page)(void *context, struct cold_page *page);
    void *context;
    /* The pinned generation of `index` to search, or NULL for the current one. */
    const struct index_view *as_of;
};

/* Runs the request on this node, and appends the partial result to `out`.  On failure it returns
 * false and appends nothing. */
[[nodiscard]] bool search_partial(const struct search_request *request,
                                  const struct search_source *source, struct search_budget *budget,
                                  struct buffer *out);
/* Merges untrusted partial results, and writes the outcome as the only value of a newly begun
 * reply, possibly yielding meanwhile.  On failure it returns false and writes nothing.  A stored
 * reply holds both the RESP2 and the RESP3 form (reply_either). */
[[nodiscard]] bool search_merge(const struct search_request *request, const struct slice *partials,
                                uint32_t count, struct search_budget *budget, struct reply *reply);

/* ── for cursors ─────────────────────────────────────────────────────────────────────────────── */

/* The complete result of an FT.AGGREGATE, stored for a cursor independently of the request and
 * schema.  Each row is its u32 size, its number of properties, and a name cell and a value cell for
 * each property. */
struct search_rows {
    /* The total number of results, as reported in the reply. */
    uint64_t total;
    uint32_t count;
    struct buffer bytes;
};

/* Merges partial results like search_merge, but stores the rows in `out` for a cursor.  `out` must
 * be empty, and is left empty on failure. */
[[nodiscard]] bool search_merge_rows(const struct search_request *request,
                                     const struct slice *partials, uint32_t count,
                                     struct search_budget *budget, struct search_rows *out);
/* Appends a *page* of up to `count` rows starting at byte offset *at, and advances *at past them.
 * A page is the cursor id and the total as varints, followed by its rows.  The last page has cursor
 * id 0. */
void search_rows_page(const struct search_rows *rows, uint64_t cursor, uint32_t count, size_t *at,
                      struct buffer *out);
/* Writes an untrusted page from search_rows_page as the reply of FT.CURSOR READ.  On failure it
 * returns false and writes nothing. */
[[nodiscard]] bool search_rows_reply(struct slice page, struct search_budget *budget,
                                     struct reply *reply);
