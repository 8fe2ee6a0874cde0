/*
 * value_unload_policy.h — chooses which saved values are dropped from memory when it is full.  They
 * remain in the snapshot files.
 *
 * A value that is loaded from disk is on *probation*, in a queue of up to an eighth of the room for
 * values (tier.h).  When it is unloaded from there, its key is remembered for a while, and if it is
 * loaded again within that time it skips the queue.  So a scan passes through the queue, and
 * displaces nothing else (as in S3-FIFO).  A value that is requested while in the second half of
 * the queue goes through the queue again: its request has found it in memory, and would otherwise
 * need a blocking read.
 *
 * Only when the queue is short does a clock hand sweep over all keys, and unload the values that
 * have not been used since its last pass.
 *
 * A request needs all its values at once.  While it reads them, memory may exceed its limit by an
 * *overdraft*.
 *
 * Values of locked keys stay in memory, since an overlay may point to them.
 */
#pragma once

#include "storage/kv/keyspace.h"

struct shard;

/* The state for choosing the values to drop from memory.  To initialise it, zero it and set
 * `shard`. */
struct unloader {
    struct shard *shard;
    /* The probation queue: a ring buffer of the values that were recently loaded from disk, owned
     * by this struct. */
    struct on_probation {
        uint64_t hash;
        uint32_t partition, bytes;
        /* The id (ticket) of the batch of disk reads that loaded the value for a request, or 0 if
         * there was none. */
        uint32_t ticket;
        /* The low 32 bits of shard->timer_ms when the value was loaded. */
        uint32_t loaded_ms;
    } *queue;
    size_t head, tail, capacity;
    /* In the queue of values recently loaded from disk, a new use of those from `head` up to this
     * position counts, and keeps the value in memory. */
    size_t watched_end;
    uint64_t queue_bytes;
    /* A hash table of the keys whose values were recently unloaded soon after being loaded
     * (S3-FIFO's ghosts), owned by this struct.  A key's low hash bits select the slot, which
     * stores its high bits. */
    uint32_t *ghosts;
    size_t ghosts_count;
    /* The number of values that were loaded from disk again while their key was still remembered as
     * recently unloaded (`ghosts`). */
    uint64_t returns;
    uint64_t awaited_until_ms;
    /* True if the last unloader_step reached its work limit before it had freed enough memory. */
    bool has_more;

    /* The partition that the clock hand is sweeping for unused values. */
    uint32_t partition;
    uint64_t position;
    /* The number of partitions that the clock hand has passed since it last unloaded a value. */
    uint32_t passed_in_vain;
};

void unloader_deinit(struct unloader *unloader);
void unloader_note_load(struct unloader *unloader, struct cold_key key, uint64_t bytes,
                        uint32_t ticket);
/* Unloads about `excess` bytes of values from memory, in a bounded time.  Returns the number of
 * bytes that were freed. */
uint64_t unloader_step(struct unloader *unloader, uint64_t room, uint64_t excess,
                       uint64_t overdraft);
/* Lets loaded values exceed the memory limit for the next `for_ms`, because a waiting request will
 * come back for them. */
void unloader_overdraw(struct unloader *unloader, uint64_t for_ms);
/* Restarts the clock hand, which stops sweeping after it has found no value to unload. */
void unloader_wake(struct unloader *unloader);
/* Unloads from memory every value that a snapshot file holds and whose key is not locked, however
 * long that takes. */
void unloader_take_all(struct unloader *unloader);
