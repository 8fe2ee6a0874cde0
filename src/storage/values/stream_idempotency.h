/*
 * stream_idempotency.h — deduplication for idempotent stream producers (XADD ... IDMP), so that an
 * entry that is sent again is added only once.
 *
 * A producer names each entry by an idempotent id (iid).  The stream keeps the newest few iids of
 * each producer, with the ids of their entries, for a limited time after the time in the entry's
 * id.  An expired iid counts as missing, whether or not it has been removed yet.  Each new iid
 * removes some expired ones.
 *
 * Read next: stream_row_format.h.
 */
#pragma once

#include "storage/values/stream.h"

struct stream_idmp {
    /* How many seconds idempotent ids are kept, and how many are kept per producer. */
    uint64_t duration_s, size;
    /* The lifetime counts of entries added with an idempotent id, and of duplicates detected. */
    uint64_t added, duplicates;
};

/* Reads the stream's idempotency settings and counters.  Returns false, with the defaults in *out,
 * if the stream has never used the feature. */
bool stream_idmp_get(const struct items_large *stream, struct stream_idmp *out);
void stream_idmp_set(struct items_large *stream, const struct stream_idmp *idmp);

/* Checks whether the producer has already added an entry with this idempotent id.  If so, it stores
 * that entry's id in *out, counts a duplicate and returns true. */
[[nodiscard]] bool stream_idmp_repeat(struct items_large *stream, struct slice producer,
                                      struct slice iid, uint64_t now_ms, struct stream_id *out);
/* Records that the entry `id` was added under a new idempotent id of the producer. */
void stream_idmp_add(struct items_large *stream, struct slice producer, struct slice iid,
                     uint64_t now_ms, struct stream_id id);
/* Forgets all idempotent ids of the stream. */
void stream_idmp_clear(struct items_large *stream);
void stream_idmp_count(const struct items_large *stream, uint64_t now_ms, uint64_t *out_producers,
                       uint64_t *out_iids);
