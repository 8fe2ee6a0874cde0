/*
 * log_term_offset_index.h — records the term of each entry that a replica has applied, and roughly
 * where the entry is in the log on disk.
 *
 * The log on disk also holds entries that a later term has replaced, and those of earlier groups
 * with the same number.  But index and term identify an entry (Raft §5.3), and what was applied is
 * committed.  So a record with the term that this map has for its index is the committed entry.
 *
 * A map covers consecutive entries.  It starts afresh where a snapshot replaces the log, and a
 * group that results from a split or merge has a new map.
 *
 * Read next: partition/catch_up/catch_up.h.
 */
#pragma once

#include "base/compiler.h"

#include <stdint.h>

/* A run is a range of consecutive log entries of one term.  It ends where the next run begins. */
struct log_run {
    /* The index and term of the log entry just before the run. */
    uint64_t prev_index, prev_term;
    uint64_t term;
    /* A lower bound for the AOF sequence numbers of the entries of this run and of all later
     * runs. */
    uint64_t sequence;
    /* The total size of the entries that were added to the map before this run. */
    uint64_t bytes_before;
};

/* The terms and approximate disk positions of a replica's applied log entries.  A zeroed map
 * describes an empty log. */
struct log_map {
    uint64_t last_index, last_term;
    /* The total size of all entries that were ever added to the map.  It never decreases. */
    uint64_t bytes;
    /* The newest run of entries is closed, and a new one begins, once `bytes` has reached this
     * value. */
    uint64_t run_end_bytes;
    /* The runs of entries with the same term, in log order.  The array is owned by the map. */
    struct log_run *runs;
    uint32_t count, capacity;
};

/* Empties the map and frees its runs.  The next entry to be added is the one after (index,
 * term). */
void log_map_reset(struct log_map *map, uint64_t index, uint64_t term);
struct log_map log_map_copy(const struct log_map *map);

/* Starts a new run of entries of one term.  Only log_map_add calls this. */
void log_map_begin_run(struct log_map *map, uint64_t term, uint64_t sequence);

/* Adds the entry with the index last_index + 1 to the map.  `sequence` is a lower bound for the
 * sequence number of its AOF record, or 0 if that is unknown. */
static inline void log_map_add(struct log_map *map, uint64_t term, uint64_t sequence, uint64_t size)
{
    if (UNLIKELY(term != map->last_term || map->bytes >= map->run_end_bytes)) {
        log_map_begin_run(map, term, sequence);
    }
    map->last_index++;
    map->last_term = term;
    map->bytes += size;
}

/* Drops the runs (ranges of entries of one term) that are no longer on disk, and closes a run that
 * began in an earlier log segment.  `oldest` is the sequence number at which the log on disk
 * begins, and `newest` that of its last segment. */
void log_map_follow_disk(struct log_map *map, uint64_t oldest, uint64_t newest);

/* Returns the run that contains the log entry at `index`, or NULL if the map does not cover that
 * entry. */
const struct log_run *log_map_find(const struct log_map *map, uint64_t index);
/* Returns the total size of the mapped log entries after `index`, rounded up to whole runs. */
uint64_t log_map_bytes_after(const struct log_map *map, uint64_t index);
/* Returns an AOF sequence number from which on the disk has all mapped entries after `index`, and
 * `margin_bytes` of earlier ones.  Returns UINT64_MAX if the map is empty. */
uint64_t log_map_sequence_after(const struct log_map *map, uint64_t index, uint64_t margin_bytes);
