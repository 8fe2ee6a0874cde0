/*
 * log_map.h — the term of each entry that a replica has applied, and about where it is on disk.
 *
 * The log on disk also holds entries that a later term has replaced, and those of earlier groups
 * with the same number.  But index and term identify an entry (Raft §5.3), and what was applied is
 * committed.  So a record with the term that this map has for its index is the committed entry.
 *
 * A map covers consecutive entries.  It begins anew where a snapshot replaces the log, and a group
 * that comes from a split or merge has a new one.
 *
 * Read next: partition/catch_up/catch_up.h.
 */
#pragma once

#include "base/compiler.h"

#include <stdbool.h>
#include <stdint.h>

/* A run is a range of entries of one term.  It ends where the next one begins. */
struct log_run {
    /* These name the entry before the run. */
    uint64_t prev_index, prev_term;
    uint64_t term;
    /* No entry from this run on has its record before this one in the log on disk. */
    uint64_t sequence;
    /* The map had counted so many bytes before the run. */
    uint64_t bytes_before;
};

/* A zeroed map is that of an empty log. */
struct log_map {
    uint64_t last_index, last_term;
    /* This sum of the sizes of all entries that were added never falls. */
    uint64_t bytes;
    /* The newest run takes no more entries once `bytes` has reached this. */
    uint64_t run_end_bytes;
    /* The map owns its runs, which are in the order of the log. */
    struct log_run *runs;
    uint32_t count, capacity;
};

/* Frees the runs.  The next entry is the one after (index, term). */
void log_map_reset(struct log_map *map, uint64_t index, uint64_t term);
struct log_map log_map_copy(const struct log_map *map);

/* Only log_map_add calls this. */
void log_map_begin_run(struct log_map *map, uint64_t term, uint64_t sequence);

/* Adds the entry last_index + 1.  Its record has at least this sequence number; 0 means unknown. */
static inline void log_map_add(struct log_map *map, uint64_t term, uint64_t sequence, uint64_t size)
{
    if (UNLIKELY(term != map->last_term || map->bytes >= map->run_end_bytes)) {
        log_map_begin_run(map, term, sequence);
    }
    map->last_index++;
    map->last_term = term;
    map->bytes += size;
}

/* The log on disk begins at the record `oldest`, and its last segment at `newest`.  The map drops
 * the runs that are gone, and ends a run that began in an earlier segment. */
void log_map_follow_disk(struct log_map *map, uint64_t oldest, uint64_t newest);

/* Returns the run that has the entry, or NULL. */
const struct log_run *log_map_find(const struct log_map *map, uint64_t index);
/* Returns the size of the mapped entries after this one, rounded up to whole runs. */
uint64_t log_map_bytes_after(const struct log_map *map, uint64_t index);
/* Returns a record from which on the log has all mapped entries after this one, and `margin_bytes`
 * of earlier ones.  An empty map returns UINT64_MAX. */
uint64_t log_map_sequence_after(const struct log_map *map, uint64_t index, uint64_t margin_bytes);
