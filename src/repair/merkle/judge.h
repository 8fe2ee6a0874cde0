/*
 * judge.h — which replica is wrong about which key.  Pure.
 *
 * Each replica that answered has said what it holds in one node of the tree, all at the same index
 * of the log.  Right is what a majority of all voters says, those that do not answer included.
 * Never the newest value: a replica that missed a deletion would bring the key back.
 *
 * A replica also says what it remembers having written (the sums it keeps with every write).  When
 * what it holds is something else, its memory is bad, and it knows, though not at which key: then
 * it also votes for a replica that holds what both of them remember.  The value with most votes is
 * right.  So two of three replicas are enough to find the right one, and two of two.
 *
 * A learner is judged and has no vote: it may be a fresh copy of the one that is wrong.  But where
 * there is one voter, learners are all that can speak against it, and it must not overwrite the
 * only good copy.  There they count, unless they know that their memory is bad, it does not, and
 * that is all that is wrong.
 *
 * Read next: tree.h, repair/anti_entropy/verify.h.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { REPAIR_REPLICAS_MAX = 16 };

struct repair_key {
    uint64_t hash;
    uint64_t digest; /* 0: there is none */
};

struct repair_answer {
    const struct repair_key *keys; /* ascending by hash; equal hashes stand side by side */
    uint32_t count;
    bool is_rotten;      /* it does not hold what it remembers ... */
    uint64_t remembered; /* ... which is this, of the whole range */
    bool is_learner;
};

/* One key (or several with the same hash) that is not the same everywhere. */
struct repair_finding {
    uint64_t hash;
    bool is_decided;
    uint64_t right; /* its digest; 0: it should not exist */
    uint32_t wrong; /* a bit for each answer that holds something else; 0 unless decided */
};

struct repair_vote {
    const struct repair_answer *answers;
    uint32_t count;
    uint32_t voters;   /* those that did not answer included */
    int32_t trusted;   /* the answer that counts where there is no majority; -1: none */
    bool is_contested; /* these replicas were at odds here before, and nothing decided it */
};

/* Compares the answers.  Writes up to `out_max` findings, ascending by hash; returns how many there
 * are in all. */
uint32_t repair_judge(const struct repair_vote *vote, struct repair_finding *out, uint32_t out_max);
