/*
 * pull.h — gets the records that a merge needs next, from whichever nodes have them.
 *
 * A partition's leader is asked first, one frame for all partitions that a node leads.  If it lacks
 * the records, as after a crash or a move, or does not answer, the members are asked in turn.
 * The nodes that answer keep nothing for a puller.
 *
 * Read next: changes.h (the frames), partition/backlog.h.
 */
#pragma once

#include "changes/merge.h"

struct source;

struct puller {
    struct changes *changes;
    struct merge *merge;    /* owned */
    struct source *sources; /* owned; by partition */
    uint64_t wanted_stamp;  /* that idle groups were last asked to reach */
    /* In the shard's timer_ms. */
    uint64_t due_ms; /* of the next puller_step */
    uint64_t poll_ms;
    uint64_t got_ms;  /* when the records came last that the merge was waiting for */
    bool is_late;     /* a leader's records begin after the position */
    bool is_too_late; /* and no other node has them */
    bool is_unbroken; /* only nodes that have run since the position are to answer */
    /* What nodes have said that lack records. */
    uint64_t kept_from;  /* the leaders have those above this stamp; 0: unknown */
    uint64_t stopped_at; /* the position lies in an absence from this stamp on (restart.h) ... */
    bool has_lost;       /* ... or they have had another reason */
};

/* For the records above a stamp. */
void puller_init(struct puller *puller, struct changes *changes, uint64_t after);
void puller_deinit(struct puller *puller);
/* While the merge has no commit.  Idle groups are asked to reach `beat_stamp` at once, and the
 * waiting records in time. */
void puller_step(struct puller *puller, uint64_t beat_stamp);
/* An untrusted frame of RECORDS; false: this puller does not wait for it. */
bool puller_take(struct puller *puller, struct slice answer);
