/*
 * log_value_prefetch.h — prefetches from disk the cold values that a cluster member's log entries
 * need, while those entries are being synced.
 *
 * A group stops applying at the first entry whose values are still being read.  The entries after
 * it are examined meanwhile, so the group stalls for only one disk read, however many entries need
 * one.
 *
 * A standalone node needs none of this, because the values of all its requests are read before they
 * run (front/cold_value_wait.c).
 */
#pragma once

#include "command/command.h"

struct cold_reads;
struct replica;
struct shard;

/* The log entries that cannot be applied until values that are only on disk have been read.  A
 * zeroed struct means that none waits. */
struct log_ahead {
    /* The log entries that wait for a disk read.  The array is owned by this struct. */
    struct awaited_entry {
        /* The first partition of the entry's group.  It identifies the group, which may split
         * meanwhile. */
        uint32_t partition;
        uint32_t ticket, keys;
        uint64_t index;
    } *awaited;
    uint32_t count, capacity;
    /* The total number of keys that are being read for all waiting entries. */
    uint32_t keys;
    /* The AOF's newest sequence number when the new entries of all groups were last searched for
     * values to prefetch. */
    uint64_t recorded;
    /* Scratch space for decoding a command's arguments, owned by this struct. */
    struct command_args args;
};

void log_ahead_deinit(struct log_ahead *ahead);
/* Lets the groups whose disk reads have completed resume applying their entries. */
void log_ahead_sweep(struct log_ahead *ahead, struct shard *shard, const struct cold_reads *reads);
/* Returns true while one of the replica's log entries waits for a value to be read from disk. */
bool log_ahead_holds(const struct log_ahead *ahead, const struct replica *replica);

/* Starts reading the values that new log entries need and that are only on disk.  Call it once per
 * iteration of the event loop, after entries are appended.  Like log_ahead_bound, it requires
 * shard->tier to be set. */
void log_ahead_look(struct shard *shard);
/* Returns the last log index that the replica may apply without waiting for a value to be read from
 * disk, or UINT64_MAX if there is no such limit. */
uint64_t log_ahead_bound(struct shard *shard, struct replica *replica);
