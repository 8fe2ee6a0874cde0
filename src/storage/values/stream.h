/*
 * stream.h — the storage of Redis streams: entries in id order, and the consumer groups that read
 * them.
 *
 * A stream is always an items_large, and has two trees of rows:
 *
 *   ranked     the entries            order: milliseconds of the id     key: the rest of the id
 *   members    everything else        order: owner and table            key: within that table
 *
 * Entries store only their values.  Their field names are in a separate row, which entries with the
 * same names share (up to STREAM_NAMES_MAX such rows at a time).
 *
 * Every change takes logarithmic time, including trimming.  The exceptions are deleting a consumer,
 * which is linear in its pending entries, and deleting a group, which is linear in its consumers.
 *
 * Rows from another node or from the disk were validated one by one (stream_value_ops.c), but not
 * for consistency with each other.  So something that a row refers to may be missing, and then
 * counts as empty.
 *
 * Read next: stream_row_format.h, stream_value_ops.c.
 */
#pragma once

#include "storage/values/items_large_value.h"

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
/* These increment or decrement the id in place.  They return false if it overflows or
 * underflows. */
bool stream_id_next(struct stream_id *id);
bool stream_id_previous(struct stream_id *id);

struct stream_head {
    /* The highest id ever given to an entry of the stream. */
    struct stream_id last;
    /* The highest id of an entry that was deleted explicitly, rather than trimmed. */
    struct stream_id max_deleted;
    /* The number of entries ever added to the stream. */
    uint64_t added;
    /* How many internal ids (numbers) have been assigned to the stream's consumer groups and
     * consumers so far. */
    uint64_t numbers;
};

/* Returns a new stream without entries, which is a valid value.  The caller holds the only
 * reference. */
struct items_large *stream_new(struct tree_heap *heap);
struct stream_head stream_head(const struct items_large *stream);
void stream_set_head(struct items_large *stream, const struct stream_head *head);

/* ── entries ─────────────────────────────────────────────────────────────────────────────────── */

uint64_t stream_length(const struct items_large *stream);
/* Returns the number of entries whose id is lower than `id`. */
uint64_t stream_rank(const struct items_large *stream, struct stream_id id);
bool stream_has(const struct items_large *stream, struct stream_id id);
/* These return the ids of the stream's first and last existing entries, or 0-0 if it is empty. */
struct stream_id stream_first(const struct items_large *stream);
struct stream_id stream_last_entry_id(const struct items_large *stream);

struct stream_entry {
    struct stream_id id;
    /* The entry's number of fields.  Call stream_entry_next this many times to read them. */
    uint32_t fields;
    /* True if the entry stores its own field names, each before its value in `rest`. */
    bool has_names;
    /* The shared field names that have not been read yet, unless `has_names` is true. */
    struct slice names;
    struct slice rest;
    const struct items_large *stream;
    /* The allocation that holds a long entry which was read without verifying its checksums, or
     * else NULL.  If it is set, stream_entry_next verifies the checksums of everything except long
     * values. */
    struct kv_block *lazy;
};
/* An iterator over a stream's entries.  It starts at a given rank and moves in either direction,
 * like tree_next and tree_previous. */
struct stream_walk {
    const struct items_large *stream;
    struct tree_walk tree;
    /* The slot of the shared field names that are cached in `names`, or 0 if none are. */
    unsigned slot;
    struct slice names;
};
void stream_walk_begin(struct stream_walk *walk, const struct items_large *stream, uint64_t rank);
[[nodiscard]] bool stream_next(struct stream_walk *walk, struct stream_entry *out);
[[nodiscard]] bool stream_previous(struct stream_walk *walk, struct stream_entry *out);
/* Works like stream_next, but returns only the entry's id.  The stream's consumer groups may be
 * changed between calls. */
[[nodiscard]] bool stream_next_id(struct stream_walk *walk, struct stream_id *out);
void stream_entry_next(struct stream_entry *entry, struct slice *out_name, struct slice *out_value);

/* Appends an entry, whose id must be higher than the stream's last id.  `words` has `fields` pairs
 * of name and value. */
void stream_append(struct items_large *stream, struct stream_id id, const struct slice *words,
                   uint32_t fields);
/* Works like stream_append, for a caller that has just read the stream's head and so saves a
 * lookup. */
void stream_append_with_head(struct items_large *stream, struct stream_head head,
                             struct stream_id id, const struct slice *words, uint32_t fields);
/* Deletes the entry with this id.  Returns false if there is no such entry. */
bool stream_delete(struct items_large *stream, struct stream_id id);
/* Removes the first `count` entries, all of which must exist. */
void stream_trim(struct items_large *stream, uint64_t count);
/* Removes the entry at `rank` as part of trimming, so that it does not count as deleted. */
void stream_trim_one(struct items_large *stream, uint64_t rank);

/* ── groups ──────────────────────────────────────────────────────────────────────────────────── */

enum { STREAM_READ_UNKNOWN = -1, STREAM_NEVER = -1 };

struct stream_group {
    /* The group's internal number.  If it is 0, stream_group_put assigns one. */
    uint64_t number;
    /* The id of the last entry that was delivered to the group. */
    struct stream_id last;
    /* The number of entries that the group has read, or STREAM_READ_UNKNOWN. */
    int64_t read;
    /* True if the group's pending entries are indexed by delivery time, which they are once
     * stream_deliveries was called. */
    bool has_deliveries;
};
struct stream_consumer {
    /* The consumer's internal number.  If it is 0, stream_consumer_put assigns one. */
    uint64_t number;
    int64_t seen_ms;
    /* The time at which the consumer last read or claimed an entry, or STREAM_NEVER. */
    int64_t active_ms;
};
/* A pending entry of a consumer group: one that was delivered but not yet acknowledged. */
struct stream_pending {
    struct stream_id id;
    /* The internal number of the consumer that owns the pending entry. */
    uint64_t owner;
    int64_t delivered_ms;
    uint64_t times;
};

/* The name of a hidden consumer, which owns the entries released by XNACK, with delivery time 0.
 * Replies leave it out.  DUMP and backups thus keep those entries in a form that every Redis can
 * read. */
static const struct slice STREAM_NOBODY = { "\0released", 9 };

/* The maximum number of groups and consumers together that one stream may have. */
#define STREAM_NUMBER_MAX ((UINT64_C(1) << 21) - 2)
/* Returns whether the stream has a free internal number for another group or consumer. */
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
/* Deletes a consumer together with its pending entries. */
void stream_consumer_delete(struct items_large *stream, const struct stream_group *group,
                            struct slice name, const struct stream_consumer *consumer);
struct slice stream_consumer_name(const struct items_large *stream,
                                  const struct stream_group *group, uint64_t number);

/* An iterator over a stream's groups, or over a group's consumers, in name order.  The stream must
 * not change while it is in use. */
struct stream_names {
    const struct items_large *stream;
    struct tree_walk tree;
    uint64_t left;
};
void stream_groups(const struct items_large *stream, struct stream_names *out);
[[nodiscard]] bool stream_groups_next(struct stream_names *names, struct slice *out_name,
                                      struct stream_group *out);
void stream_consumers(const struct items_large *stream, const struct stream_group *group,
                      struct stream_names *out);
[[nodiscard]] bool stream_consumers_next(struct stream_names *names, struct slice *out_name,
                                         struct stream_consumer *out);

/* Counts the pending entries with ids from `from` on that belong to the consumer `owner`, or to the
 * whole group if `owner` is 0. */
uint64_t stream_pending_count(const struct items_large *stream, const struct stream_group *group,
                              uint64_t owner, struct stream_id from);
bool stream_pending_find(const struct items_large *stream, const struct stream_group *group,
                         struct stream_id id, struct stream_pending *out);
/* Finds the first pending entry with an id >= `id` of the consumer `owner`, or of the whole group
 * if `owner` is 0.  Returns false if there is none. */
bool stream_pending_from(const struct items_large *stream, const struct stream_group *group,
                         uint64_t owner, struct stream_id id, struct stream_pending *out);
/* An iterator over the pending entries of a group or consumer, in id order, which avoids a search
 * for each.  The stream must not change while it is in use. */
struct stream_pendings {
    const struct stream_group *group;
    uint64_t owner;
    /* Iterators over the group's pending entries, and over the ids of those that the consumer
     * `owner` has. */
    struct stream_names all, owned;
    /* The rank, in the stream's metadata tree, just past the group's last pending entry. */
    uint64_t all_end;
};
void stream_pendings(const struct items_large *stream, const struct stream_group *group,
                     uint64_t owner, struct stream_id from, struct stream_pendings *out);
bool stream_pendings_next(struct stream_pendings *pendings, struct stream_pending *out);
/* Finds the group's pending entry with the highest id.  The group must have at least one. */
void stream_pending_last(const struct items_large *stream, const struct stream_group *group,
                         struct stream_pending *out);
/* Adds or updates a pending entry.  If another consumer owned it, it is moved to the new owner. */
void stream_pending_put(struct items_large *stream, const struct stream_group *group,
                        const struct stream_pending *pending);
bool stream_pending_delete(struct items_large *stream, const struct stream_group *group,
                           struct stream_id id);

/* Starts iterating over a group's pending entries in order of last delivery; the stream must not
 * change meanwhile.  The first call for a group builds an index, which is maintained from then
 * on. */
void stream_deliveries(struct items_large *stream, struct stream_group *group,
                       struct stream_names *out);
[[nodiscard]] bool stream_deliveries_next(struct stream_names *names, struct stream_id *out_id,
                                          uint64_t *out_delivered_ms);
