/*
 * propagate.h — what a log entry changes, as the commands that change a Redis replica likewise.
 *
 * The commands depend only on the entry and on the partition's contents, so every replica writes
 * the same bytes.  They are made from the mutations of the store (storage/kv/changes.h) and not
 * from the request, so a new command or effect needs nothing here.  INCR reads as SET, SPOP as
 * SREM, and whatever removes the last item as DEL.
 *
 * Each command names one key at most.  So RENAME, COPY, MOVE and SWAPDB write their values anew.
 * So does a change of a stream that Redis has no command for, such as a new entry among old ones.
 *
 * No command of Redis 7.0 carries these over:
 *
 *   - versions of keys, their idle times and encodings, and the order within a hash or a set;
 *   - when a stream's consumer was last seen or active, and a stream's idempotent ids (XCFGSET);
 *   - a time of delivery that is ahead of the copy's clock: the copy takes its own time;
 *   - a max-deleted-entry-id of 0-0 after trimming with ACKED has left a hole: it becomes 0-1;
 *   - a group's entries-read above the stream's entries-added, which newer servers cap;
 *   - entries that XNACK has released: in Redis they belong to the consumer STREAM_NOBODY.  For a
 *     deleted entry the command is XNACK itself, which replicas do not get.
 *
 * Scripts are left out, as Redis leaves them out.
 *
 * Read next: db/emit.h.
 */
#pragma once

#include "base/buffer.h"
#include "command/command.h"
#include "storage/wal/entry.h"

struct propagator;

#define PROPAGATE_ALL_DATABASES UINT64_MAX

struct propagated {
    uint32_t count; /* of the commands */
    /* A bit for each database that the commit empties in all partitions, before all commands. */
    uint64_t flushed;
    bool is_lost; /* the commands would be too large, or a value is damaged: they are not whole */
};

struct propagator *propagator_new(struct keyspace *keyspace);
void propagator_free(struct propagator *propagator); /* NULL is allowed */

/* Before keyspace_apply_begin, for an entry of keys.  Until propagate_end the commands are
 * appended to `out`, in RESP, and about bytes_max at most. */
void propagate_begin(struct propagator *propagator, const struct entry *entry, struct buffer *out,
                     size_t bytes_max);
/* After keyspace_apply_end.  The entry may have been skipped as a repetition. */
struct propagated propagate_end(struct propagator *propagator);
