/*
 * stream_idmp.h — what a stream remembers of its producers, so that an entry that is sent again is
 * added once (XADD ... IDMP).
 *
 * A producer names each entry by an idempotent id (iid).  The stream keeps the newest few of each
 * producer, with the entries' ids, for some time after the id's.  One whose time is over is not
 * there, whether or not it has been removed; each new one removes some.
 *
 * Read next: stream_rows.h.
 */
#pragma once

#include "base/compiler.h"
#include "storage/values/stream.h"

struct stream_idmp {
    uint64_t duration_s, size;  /* how long iids are kept, and how many of a producer */
    uint64_t added, duplicates; /* ever */
};

/* False: the stream has never had anything to do with them, and *out has the defaults. */
bool stream_idmp_get(const struct items_large *stream, struct stream_idmp *out);
void stream_idmp_set(struct items_large *stream, const struct stream_idmp *idmp);

/* The id of the entry that was added under this iid; a duplicate is counted.  False: none. */
MUST_USE bool stream_idmp_repeat(struct items_large *stream, struct slice producer,
                                 struct slice iid, uint64_t now_ms, struct stream_id *out);
/* An entry has been added under an iid that is no repetition. */
void stream_idmp_add(struct items_large *stream, struct slice producer, struct slice iid,
                     uint64_t now_ms, struct stream_id id);
/* Forgets all iids. */
void stream_idmp_clear(struct items_large *stream);
void stream_idmp_count(const struct items_large *stream, uint64_t now_ms, uint64_t *out_producers,
                       uint64_t *out_iids);
