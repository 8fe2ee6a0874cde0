/*
 * propagate.h — what a log entry changes, as the commands that change a Redis replica likewise.
 *
 * The commands depend only on the entry and on the partition's contents, so every replica writes
 * the same bytes.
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

/* Before keyspace_apply_begin, for an entry of keys.  decoded: of an ENTRY_COMMAND, else NULL.
 * Until propagate_end the commands are appended to `out`, in RESP, and about bytes_max at most. */
void propagate_begin(struct propagator *propagator, const struct entry *entry,
                     const struct command_decoded *decoded, struct buffer *out, size_t bytes_max);
/* After keyspace_apply_end.  The entry may have been skipped as a repetition. */
struct propagated propagate_end(struct propagator *propagator);
