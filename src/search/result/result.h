/*
 * result.h — from the hits of an index to the reply of a request.
 *
 * A *partial* is one node's answer for a set of partitions, as bytes.  Partials that cover every
 * partition once are merged into the reply, in any order.
 *
 * Both calls may pause.  If a key changes meanwhile, its new value is tested against the query.
 * So no content is returned that does not match, and no key is missed that matched throughout.
 *
 * Read next: query/plan.h, partial.c, merge.c.
 */
#pragma once

#include "network/protocol/reply.h"
#include "search/index/index.h"
#include "search/query/request.h"

/* What one call may use.  The caller sets all but `bytes` and `error`. */
struct search_budget {
    struct pace *pace;
    uint64_t seed;      /* of hash tables; clients must not know it */
    uint64_t bytes_max; /* beyond it the call fails */
    uint64_t bytes;     /* that the call holds, with its output; may be read during a pause */
    struct search_error error; /* why the call returned false, also if it was cancelled */
};

struct cold_page;
struct keyspace;

struct search_source {
    struct search_index *index;
    const struct index_partitions *partitions;
    uint64_t now_ms;
    const uint64_t *statistics; /* as in index_search */
    bool is_whole; /* no other partial will be merged with it, so LIMIT's offset needs no content */
    /* The key's current entry, or NULL.  It is used at once. */
    const struct kv_entry *(*find)(void *context, struct slice key, uint32_t partition);
    /* NULL: no value is cold.  Else await_page pauses until a page is read; it frees its keys. */
    const struct keyspace *cold_keyspace;
    void (*await_page)(void *context, struct cold_page *page);
    void *context;
};

/* Appends the partial to `out`; after false, nothing. */
MUST_USE bool search_partial(const struct search_request *request,
                             const struct search_source *source, struct search_budget *budget,
                             struct buffer *out);
/* The partials are untrusted.  Writes the one value of a reply that has just begun, perhaps with
 * pauses in it; after false, nothing.  A kept reply holds the answer twice (reply_either). */
MUST_USE bool search_merge(const struct search_request *request, const struct slice *partials,
                           uint32_t count, struct search_budget *budget, struct reply *reply);

/* ── for cursors ─────────────────────────────────────────────────────────────────────────────── */

/* The result of an aggregate, which needs neither request nor schema any more.  A row is its u32
 * size, the number of its properties, and a cell for the name and the value of each. */
struct search_rows {
    uint64_t total; /* as the reply names it */
    uint32_t count;
    struct buffer bytes;
};

/* As search_merge.  `out` is empty before, and after false. */
MUST_USE bool search_merge_rows(const struct search_request *request, const struct slice *partials,
                                uint32_t count, struct search_budget *budget,
                                struct search_rows *out);
/* Appends a *page* with up to `count` rows from byte *at on, and moves *at behind them.  A page is
 * the varints of the cursor and the total, and its rows.  The last page has cursor 0. */
void search_rows_page(const struct search_rows *rows, uint64_t cursor, uint32_t count, size_t *at,
                      struct buffer *out);
/* Writes an untrusted page as the reply of FT.CURSOR READ, like search_merge. */
MUST_USE bool search_rows_reply(struct slice page, struct search_budget *budget,
                                struct reply *reply);
