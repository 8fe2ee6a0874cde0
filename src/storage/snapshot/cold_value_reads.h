/*
 * cold_value_reads.h — loads cold values from disk into memory asynchronously, while the event loop
 * keeps running.
 *
 * A caller asks for all the values that it needs at once, gets a ticket, and checks the ticket when
 * cold_reads_step reports progress.  A finished ticket guarantees nothing: a value may have been
 * unloaded again, or be unreadable.  The caller proceeds anyway, after COLD_RUNS_MAX tickets at the
 * latest, and then uses blocking reads.  So no caller waits for ever, and tickets need not be
 * released.
 *
 * Tickets are served round-robin, and one ticket gets at most half of the concurrent reads.
 */
#pragma once

#include "base/list.h"
#include "storage/kv/keyspace.h"
#include "storage/snapshot/cold_value_file.h"

struct cold_reads {
    const struct keyspace *keyspace;
    /* The table of unfinished load jobs, one per call of cold_reads_ask, indexed by the low bits of
     * their ids (tickets).  This struct owns the table and the jobs. */
    struct cold_job **jobs;
    uint32_t jobs_count, jobs_capacity;
    uint32_t last_ticket;
    /* The round-robin queue of the load jobs (struct cold_job) that may start another disk read. */
    struct list turns;
    struct cold_slot {
        /* The disk read for this key.  All elements of `slots` with the same key share it, and the
         * last of them frees it. */
        struct cold_read *read;
        struct cold_job *job;
        struct cold_key key;
    } slots[COLD_READS_MAX];
    /* The number of `slots` in use, each of which holds a key whose disk read is in progress. */
    uint32_t count;
    /* The total size of the buffers of the reads in progress. */
    uint64_t bytes;
    bool has_news;
    /* The id (ticket) of the load job for which a value is being inserted into memory right now, or
     * else 0. */
    uint32_t loading_ticket;
    /* By how many bytes the values in memory exceeded their budget at the last chance to unload
     * some.  It is negative if part of the budget was free. */
    int64_t excess_bytes;
    /* The bytes that the currently running read command has loaded with blocking disk reads.  It
     * counts only for commands that run directly on the keyspace, without uncommitted writes (an
     * overlay). */
    uint64_t request_bytes;
    /* The bytes that all requests have loaded with blocking reads since the last chance to unload
     * values, and how many bytes the memory check room_has (db/request_memory_limit.h) has already
     * granted for that. */
    uint64_t spot_bytes, spot_assured;
    /* True once blocking loads have used too much memory.  It stays set until the next chance to
     * unload values, so that a key is not missing at one lookup and present at the next. */
    bool is_refusing;
    /* The count of checksum failures (seals_broken) just after a load was last refused for lack of
     * memory.  Such a refusal raises that count too, and this tells it from corruption. */
    uint64_t refused_at;
    /* Counters that callers maintain: the keys that requests have named, and how many of those were
     * only on disk. */
    uint64_t lookups, misses;
};

void cold_reads_init(struct cold_reads *reads, const struct keyspace *keyspace);
void cold_reads_deinit(struct cold_reads *reads);

/* Starts a job that loads from disk the values of `keys`, an array of struct cold_key that it takes
 * over, and returns the job's id (ticket).  Without keys it returns 0, which is always done.
 * `is_urgent` says that a whole Raft group is waiting, so the job goes first. */
uint32_t cold_reads_ask(struct cold_reads *reads, struct buffer *keys, bool is_urgent);
/* Abandons the load job with the id `ticket`, which ends when its reads in progress complete.  If
 * it has none, it still gets one read, so that a caller who keeps retrying progresses like one who
 * waits.  While a disk hangs, up to COLD_TICKETS_MAX jobs linger like that. */
void cold_reads_give_up(struct cold_reads *reads, uint32_t ticket);
/* Returns whether all disk reads have finished for `ticket`, an id from cold_reads_ask.  If `reads`
 * is NULL, every ticket is done. */
bool cold_reads_are_done(const struct cold_reads *reads, uint32_t ticket);
/* Inserts into memory the values whose disk reads have completed, and starts further reads.
 * Returns true if a load started by cold_reads_ask has finished since the last call. */
bool cold_reads_step(struct cold_reads *reads);

/* A read-ahead window for a caller that iterates over many keys.  It starts zeroed.  Before using
 * each key:
 *
 *   while (cold_page_begin(the key)) {
 *       cold_page_add the keys after it, until cold_page_is_full
 *       call cold_reads_ask with `keys`, and wait
 *   }
 *
 * A value may be unloaded again before it is used, or be unreadable.  Such a key is requested
 * again, but alone. */
struct cold_page {
    /* The keys in the read-ahead window whose values are only on disk, to be passed to
     * cold_reads_ask. */
    struct buffer keys;
    /* The number of keys that were added to the read-ahead window and have not been used yet,
     * whether their values are in memory or not. */
    uint32_t count;
    /* How often the first unused key of the read-ahead window has been requested from disk. */
    uint32_t asks;
    uint64_t bytes;
};

/* Returns true if the key's value must first be requested from disk, and then adds it to
 * page->keys.  Returns false if the caller should use the key now. */
[[nodiscard]] bool cold_page_begin(struct cold_page *page, const struct keyspace *keyspace,
                                   uint32_t partition, struct slice key);
void cold_page_add(struct cold_page *page, const struct keyspace *keyspace, uint32_t partition,
                   struct slice key);
/* Returns whether the read-ahead window is full.  Values beyond that limit might be unloaded again
 * before they are used. */
bool cold_page_is_full(const struct cold_page *page);
