/*
 * log_entry_to_commands.h — translates what a log entry changes into Redis commands that make the
 * same change on a Redis replica.
 *
 * The commands depend only on the entry and on the partition's contents, so every replica writes
 * the same bytes.  They are made from the mutations of the store (storage/kv/change_listeners.h)
 * and not from the request, so a new command or effect needs no code here.  INCR becomes SET, SPOP
 * becomes SREM, and any removal of the last item becomes DEL.
 *
 * Each command names at most one key, which TS.MADD repeats.  So RENAME, COPY, MOVE and SWAPDB
 * write their values anew.  So does a change of a stream that Redis has no command for, such as a
 * new entry among old ones.
 *
 * No command of Redis 7.0 can carry over the following:
 *
 * - versions of keys, their idle times and encodings, and the order within a hash or a set;
 * - when a stream's consumer was last seen or active, and a stream's idempotent ids (XCFGSET);
 * - a time of delivery that is ahead of the copy's clock: the copy takes its own time;
 * - a max-deleted-entry-id of 0-0 after trimming with ACKED has left a hole: it becomes 0-1;
 * - a group's entries-read above the stream's entries-added, which newer servers cap;
 * - entries that XNACK has released: in Redis they belong to the consumer STREAM_NOBODY.  For a
 *   deleted entry the command is XNACK itself, which replicas do not get.
 *
 * Scripts are left out, as Redis leaves them out.
 *
 * Read next: db/redis_command_writer.h.
 */
#pragma once

#include "base/buffer.h"
#include "base/database_set.h"
#include "command/command.h"
#include "storage/wal/entry.h"

struct propagator;

struct propagated {
    /* The number of Redis commands that were written. */
    uint32_t count;
    /* The databases that the commit empties in all partitions, or NULL if none.  These flushes come
     * before all the commands.  The set is valid until the next log entry is translated. */
    const struct database_set *flushed;
    /* True if the commands are incomplete, because they would be too large or a value is
     * corrupt. */
    bool is_lost;
};

struct propagator *propagator_new(struct keyspace *keyspace);
/* Frees the propagator, which may be NULL. */
void propagator_free(struct propagator *propagator);

/* Starts translating a log entry that changes keys; call it before keyspace_apply_begin.  Until
 * propagate_end, Redis commands are appended to `out` in RESP, up to about `bytes_max`. */
void propagate_begin(struct propagator *propagator, const struct entry *entry, struct buffer *out,
                     size_t bytes_max);
/* Finishes translating the log entry, and returns a summary; call it after keyspace_apply_end.  The
 * entry may have been skipped as a duplicate. */
struct propagated propagate_end(struct propagator *propagator);
