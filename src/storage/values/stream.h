/*
 * stream.h — streams: entries in the order of their ids, and groups of consumers who read them.
 *
 * A stream is an items_large from its first entry on, and has two trees of rows:
 *
 *   ranked     the entries            order: milliseconds of the id     key: the rest of the id
 *   members    everything else        order: whose, and what            key: within that
 *
 * Entries keep their values only.  The names of their fields stand in a row of their own, which
 * entries with the same names share (STREAM_NAMES_MAX of them at a time).
 *
 * Whatever changes takes logarithmic time, trimming too; only to delete a consumer costs as much as
 * it has pending, and to delete a group as many consumers as it has.
 *
 * Rows that came from another node or from the disk were checked one by one (stream_value.c), but
 * not whether they fit together: what they name may be missing, and then is empty.
 *
 * Read next: stream_rows.h, stream_value.c.
 */
#pragma once

#include "base/compiler.h"
#include "storage/values/items_large.h"

struct stream_id {
    uint64_t ms, seq;
};

#define STREAM_ID_MAX ((struct stream_id){ UINT64_MAX, UINT64_MAX })

static inline int stream_id_compare(struct stream_id a, struct stream_id b)
{
    return a.ms != b.ms ? (a.ms > b.ms) - (a.ms < b.ms) : (a.seq > b.seq) - (a.seq < b.seq);
}
static inline bool stream_id_is_zero(struct stream_id id)
{
    return id.ms == 0 && id.seq == 0;
}
/* The id after or before it; false: there is none. */
bool stream_id_next(struct stream_id *id);
bool stream_id_previous(struct stream_id *id);

struct stream_head {
    struct stream_id last;        /* the highest ever given */
    struct stream_id max_deleted; /* the highest of those deleted, not trimmed */
    uint64_t added;               /* entries ever */
    uint64_t numbers;             /* given to groups and consumers so far */
};

/* With one reference, the caller's.  An empty stream is one, too. */
struct items_large *stream_new(struct tree_heap *heap);
struct stream_head stream_head(const struct items_large *stream);
void stream_set_head(struct items_large *stream, const struct stream_head *head);

/* ── entries ─────────────────────────────────────────────────────────────────────────────────── */

uint64_t stream_length(const struct items_large *stream);
/* How many entries have a lower id. */
uint64_t stream_rank(const struct items_large *stream, struct stream_id id);
bool stream_has(const struct items_large *stream, struct stream_id id);
/* Of the first and the last entry there is; 0-0 when there is none. */
struct stream_id stream_first(const struct items_large *stream);
struct stream_id stream_top(const struct items_large *stream);

struct stream_entry {
    struct stream_id id;
    uint32_t fields;    /* so many times stream_entry_next */
    bool has_names;     /* in `rest`, a name before each value */
    struct slice names; /* else: those that are left */
    struct slice rest;
    const struct items_large *stream;
    struct kv_block *lazy; /* of a long one that was read lazily: only its long values are unchecked
                              when stream_entry_next returns them; else NULL */
};
/* In either direction from the entry of this rank on, as tree_next and tree_previous. */
struct stream_walk {
    const struct items_large *stream;
    struct tree_walk tree;
    unsigned slot; /* of the names last looked up; 0: none */
    struct slice names;
};
void stream_walk_begin(struct stream_walk *walk, const struct items_large *stream, uint64_t rank);
MUST_USE bool stream_next(struct stream_walk *walk, struct stream_entry *out);
MUST_USE bool stream_previous(struct stream_walk *walk, struct stream_entry *out);
/* As stream_next, and groups may change meanwhile. */
MUST_USE bool stream_next_id(struct stream_walk *walk, struct stream_id *out);
void stream_entry_next(struct stream_entry *entry, struct slice *out_name, struct slice *out_value);

/* `words`: name, value, name, value ...  The id is higher than the last one. */
void stream_append(struct items_large *stream, struct stream_id id, const struct slice *words,
                   uint32_t fields);
/* The same for who has just read the head. */
void stream_append_behind(struct items_large *stream, struct stream_head head, struct stream_id id,
                          const struct slice *words, uint32_t fields);
/* False: there is no such entry. */
bool stream_delete(struct items_large *stream, struct stream_id id);
/* The first `count` entries; there are so many. */
void stream_trim(struct items_large *stream, uint64_t count);
/* The same for the one of this rank. */
void stream_trim_one(struct items_large *stream, uint64_t rank);

/* ── groups ──────────────────────────────────────────────────────────────────────────────────── */

enum { STREAM_READ_UNKNOWN = -1, STREAM_NEVER = -1 };

struct stream_group {
    uint64_t number;       /* 0: it gets one when it is put */
    struct stream_id last; /* delivered */
    int64_t read;          /* entries so far, or STREAM_READ_UNKNOWN */
    bool has_deliveries;   /* stream_deliveries has been called for it */
};
struct stream_consumer {
    uint64_t number; /* as a group's */
    int64_t seen_ms;
    int64_t active_ms; /* or STREAM_NEVER */
};
/* An entry that was delivered and not acknowledged. */
struct stream_pending {
    struct stream_id id;
    uint64_t owner; /* the consumer's number */
    int64_t delivered_ms;
    uint64_t times;
};

/* Entries that were released (XNACK) are pending with a consumer that answers leave out, and were
 * delivered at time 0.  So DUMP and backups keep them, in a form that every Redis reads. */
static const struct slice STREAM_NOBODY = { "\0released", 9 };

/* Of groups and consumers together: so many a stream may have. */
#define STREAM_NUMBER_MAX ((UINT64_C(1) << 21) - 2)
/* Whether there is one left for another group or consumer. */
bool stream_has_numbers(const struct items_large *stream);
uint64_t stream_new_number(struct items_large *stream);

bool stream_group_find(const struct items_large *stream, struct slice name,
                       struct stream_group *out);
void stream_group_put(struct items_large *stream, struct slice name, struct stream_group *group);
void stream_group_delete(struct items_large *stream, struct slice name,
                         const struct stream_group *group);

bool stream_consumer_find(const struct items_large *stream, const struct stream_group *group,
                          struct slice name, struct stream_consumer *out);
void stream_consumer_put(struct items_large *stream, const struct stream_group *group,
                         struct slice name, struct stream_consumer *consumer);
/* With what it has pending. */
void stream_consumer_delete(struct items_large *stream, const struct stream_group *group,
                            struct slice name, const struct stream_consumer *consumer);
struct slice stream_consumer_name(const struct items_large *stream,
                                  const struct stream_group *group, uint64_t number);

/* Groups, or consumers of a group, in the order of their names; the stream must not change. */
struct stream_names {
    const struct items_large *stream;
    struct tree_walk tree;
    uint64_t left;
};
void stream_groups(const struct items_large *stream, struct stream_names *out);
MUST_USE bool stream_groups_next(struct stream_names *names, struct slice *out_name,
                                 struct stream_group *out);
void stream_consumers(const struct items_large *stream, const struct stream_group *group,
                      struct stream_names *out);
MUST_USE bool stream_consumers_next(struct stream_names *names, struct slice *out_name,
                                    struct stream_consumer *out);

/* Of a consumer, or with owner 0 of all, from this id on. */
uint64_t stream_pending_count(const struct items_large *stream, const struct stream_group *group,
                              uint64_t owner, struct stream_id from);
bool stream_pending_find(const struct items_large *stream, const struct stream_group *group,
                         struct stream_id id, struct stream_pending *out);
/* The first one whose id is not lower; false: there is none. */
bool stream_pending_from(const struct items_large *stream, const struct stream_group *group,
                         uint64_t owner, struct stream_id id, struct stream_pending *out);
/* The same one after the other, without a search for each; the stream must not change. */
struct stream_pendings {
    const struct stream_group *group;
    uint64_t owner;
    struct stream_names all, owned; /* the group's rows, and the owner's */
    uint64_t all_end;               /* the rank behind the group's */
};
void stream_pendings(const struct items_large *stream, const struct stream_group *group,
                     uint64_t owner, struct stream_id from, struct stream_pendings *out);
bool stream_pendings_next(struct stream_pendings *pendings, struct stream_pending *out);
/* The last one of all; there is one. */
void stream_pending_last(const struct items_large *stream, const struct stream_group *group,
                         struct stream_pending *out);
/* Also when another consumer had it. */
void stream_pending_put(struct items_large *stream, const struct stream_group *group,
                        const struct stream_pending *pending);
bool stream_pending_delete(struct items_large *stream, const struct stream_group *group,
                           struct stream_id id);

/* What a group has pending, by the time of the last delivery; the stream must not change.  The
 * first call for a group builds an index, which is kept from then on. */
void stream_deliveries(struct items_large *stream, struct stream_group *group,
                       struct stream_names *out);
MUST_USE bool stream_deliveries_next(struct stream_names *names, struct stream_id *out_id,
                                     uint64_t *out_delivered_ms);
