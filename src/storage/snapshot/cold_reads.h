/*
 * cold_reads.h — cold values are brought into memory while the loop goes on.
 *
 * Who needs some asks for them together, gets a ticket, and looks at it when told that there is
 * news.  A ticket that is done promises nothing: a value may have left again, or be unreadable.
 * Its holder goes on all the same, at the latest after COLD_RUNS_MAX tickets, and then reads on the
 * spot.  So nobody waits for ever, and nobody has to give a ticket back.
 *
 * Tickets take turns, and one has at most half of the reads that may be under way.
 */
#pragma once

#include "base/list.h"
#include "storage/kv/keyspace.h"
#include "storage/snapshot/cold_file.h"

struct cold_reads {
    const struct keyspace *keyspace; /* borrowed */
    struct cold_job **jobs;          /* owned, and each of them; by the low bits of its ticket */
    uint32_t jobs_count, jobs_capacity;
    uint32_t last_ticket;
    struct list turns; /* the jobs that may begin another read */
    struct cold_slot {
        struct cold_read *read; /* owned, together with the other slots of its key */
        struct cold_job *job;
        struct cold_key key;
    } slots[COLD_READS_MAX];
    uint32_t count; /* of those */
    uint64_t bytes; /* of their buffers */
    bool has_news;
    uint32_t loading_ticket; /* while a value comes in for it; else 0 */
    /* Values exceeded their room by so much when they could last leave; < 0: room was free. */
    int64_t excess_bytes;
    /* The read that is running without an overlay has loaded so much on the spot. */
    uint64_t request_bytes;
    /* All requests have loaded so much on the spot since values could last leave (db/room.h). */
    uint64_t spot_bytes, spot_assured;
    bool is_refusing; /* that was too much: a key must not be missing at one look, and there next */
    uint64_t refused_at;      /* seals_broken, at the last refusal */
    uint64_t lookups, misses; /* for its users to count: keys of requests, and the cold ones */
};

void cold_reads_init(struct cold_reads *reads, const struct keyspace *keyspace);
void cold_reads_deinit(struct cold_reads *reads);

/* Frees `keys`, which are struct cold_key.  Ticket 0, if there are none, is always done.
 * is_urgent: a whole group waits. */
uint32_t cold_reads_ask(struct cold_reads *reads, struct buffer *keys, bool is_urgent);
/* The ticket ends with its reads under way.  If it has none it keeps its turn for one.  So who
 * asks again and again gets a value for each pass through the line, like who waits.  While a disk
 * hangs, up to COLD_TICKETS_MAX stay in this way. */
void cold_reads_give_up(struct cold_reads *reads, uint32_t ticket);
/* `reads` may be NULL: all are done then. */
bool cold_reads_are_done(const struct cold_reads *reads, uint32_t ticket);
/* Loads what has come.  True: a ticket has become done since the last call. */
bool cold_reads_step(struct cold_reads *reads);

/*
 * The next keys of somebody who goes through many.  Begins with zeros.  Before each key is used:
 *
 *   while (cold_page_begin(the key)) {
 *       cold_page_add the keys behind it, until cold_page_is_full
 *       ask for `keys`, and wait
 *   }
 *
 * A value may leave before its turn, or be unreadable.  So a key that a page has had is asked for
 * again, but alone.
 */
struct cold_page {
    struct buffer keys; /* the cold ones, for cold_reads_ask */
    uint32_t count;     /* of all that were added, and have not had their turn */
    uint32_t asks;      /* for the first of those */
    uint64_t bytes;
};

/* False: the key has its turn. */
MUST_USE bool cold_page_begin(struct cold_page *page, const struct keyspace *keyspace,
                              uint32_t partition, struct slice key);
void cold_page_add(struct cold_page *page, const struct keyspace *keyspace, uint32_t partition,
                   struct slice key);
/* More values might leave memory again before they are used. */
bool cold_page_is_full(const struct cold_page *page);
