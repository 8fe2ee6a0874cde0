/*
 * unload.h — which saved values leave memory when it is full.
 *
 * A value that comes from disk is on *probation*, in a queue of up to an eighth of the room.
 * When it leaves from there its key is remembered for a while, and if it comes again within that it
 * skips the queue.  So a scan passes through the queue, and displaces nothing else (as in S3-FIFO).
 * A value that is wanted in the second half of the queue goes through it again: its request has
 * found it in memory, and would have to read it on the spot.
 *
 * Only when the queue is short does the hand of a clock go over all keys, and take the values that
 * nobody has used since it last came by.
 *
 * A request needs all its values at once.  While it reads them, memory may take an *overdraft*.
 *
 * Values of locked keys stay, since an overlay may point to them.
 */
#pragma once

#include "storage/kv/keyspace.h"

struct shard;

/* Begins with `shard` alone. */
struct unloader {
    struct shard *shard; /* borrowed */
    struct on_probation {
        uint64_t hash;
        uint32_t partition, bytes;
        uint32_t ticket;    /* that it was read for; 0: none */
        uint32_t loaded_ms; /* the low bits of timer_ms */
    } * queue;              /* owned ring */
    size_t head, tail, capacity;
    size_t watched_end; /* from the head up to here, a use counts */
    uint64_t queue_bytes;
    uint32_t *ghosts; /* owned: bits of the hashes that have left the queue, by other bits */
    size_t ghosts_count;
    uint64_t returns; /* values that came again while they were remembered */
    uint64_t awaited_until_ms;
    bool has_more; /* the last step has run out of time */

    uint32_t partition; /* of the hand */
    uint64_t position;
    uint32_t passed_in_vain; /* partitions, since it last took something */
};

void unloader_deinit(struct unloader *unloader);
void unloader_note_load(struct unloader *unloader, struct cold_key key, uint64_t bytes,
                        uint32_t ticket);
/* Frees about `excess` bytes, in a bounded time; returns how many. */
uint64_t unloader_step(struct unloader *unloader, uint64_t room, uint64_t excess,
                       uint64_t overdraft);
/* Allows the overdraft for so long, because a request will come back for its values. */
void unloader_overdraw(struct unloader *unloader, uint64_t for_ms);
/* A hand that has found nothing rests until this. */
void unloader_wake(struct unloader *unloader);
/* All that can leave, however long that takes. */
void unloader_take_all(struct unloader *unloader);
