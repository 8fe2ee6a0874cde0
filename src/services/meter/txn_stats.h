/*
 * txn_stats.h — what transactions across groups cost on this node (request/exec/txn/txn.h).
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

enum { CONTENDED_KEYS = 8, CONTENDED_KEY_BYTES = 96 };

/* The keys that were waited for most, lately. */
struct contended_key {
    uint64_t waits; /* 0: the place is free */
    uint32_t size;
    char name[CONTENDED_KEY_BYTES]; /* as the client wrote it; a longer one is cut */
};

struct txn_stats {
    /* Requests of this node's clients. */
    uint64_t writes, reads, failures;
    /* So many further writes were in transactions only to keep the order of their pipelines. */
    uint64_t pipelined;
    uint64_t groups;       /* that those writes and reads have spanned, added up */
    uint64_t time_us;      /* from their arrival to their answer, added up */
    uint64_t rounds;       /* of messages */
    uint64_t repeats;      /* attempts that had to begin again */
    uint64_t runs, pauses; /* of requests over their keys; of scripts that wait for one */
    uint64_t delegated;    /* requests that the delegate has run */
    uint64_t skipped;      /* requests that a batch has left to a later one */
    uint64_t running;      /* now */
    /* In the groups that it leads. */
    uint64_t waits;    /* for a lock, of any request */
    uint64_t wounds;   /* locks that an older transaction has taken away */
    uint64_t resolved; /* transactions that were finished or undone without their coordinator */
    struct contended_key contended[CONTENDED_KEYS];
};

void txn_stats_note_wait(struct txn_stats *stats, struct slice key);

/* Bytes that are not printable, or would end a field of INFO or a label, are written as %XX. */
struct contended_shown {
    uint64_t waits;
    char name[3 * CONTENDED_KEY_BYTES + 1];
};

/* Most waits first.  Returns how many there are. */
uint32_t txn_stats_contended(const struct txn_stats *stats,
                             struct contended_shown out[CONTENDED_KEYS]);
