/*
 * majority_vote.h — decides by majority vote which replica is wrong about which key.  It uses no
 * clock or I/O.
 *
 * Each replica that answered has listed its keys in one node of the Merkle tree, all at the same
 * log index.  The correct value is the one that a majority of all voters holds, counting the voters
 * that did not answer in the total.  It is never simply the newest value, because a replica that
 * missed a deletion would bring the key back.
 *
 * A replica also reports the digest that it maintains with every write.  If its data does not match
 * that digest, it knows that its memory is corrupt, though not at which key.  It then also votes
 * for a replica whose data matches the same maintained digest.  The value with the most votes is
 * correct.  So two of three replicas are enough to find the correct one, and so are two of two.
 *
 * A learner is judged but has no vote, because it may be a fresh copy of the wrong replica.  But
 * with a single voter, only learners can contradict it, and it must not overwrite the only good
 * copy.  So in that case a learner votes too, unless it knows that its own memory is corrupt, the
 * voter's is not, and the two have not disagreed there before.
 *
 * Read next: tree.h, repair/anti_entropy/verify.h.
 */
#pragma once

#include <stdint.h>

enum { REPAIR_REPLICAS_MAX = 16 };

struct repair_key {
    uint64_t hash;
    /* The digest of the key and its value, or 0 if the key does not exist. */
    uint64_t digest;
};

struct repair_answer {
    /* The replica's keys in ascending order of hash.  Keys with equal hashes are adjacent. */
    const struct repair_key *keys;
    uint32_t count;
    /* True if the replica's data does not match the digest that its writes have maintained, so its
     * memory is corrupt. */
    bool is_corrupt;
    /* The digest of the whole range of keys, as the replica has updated it with every write. */
    uint64_t remembered;
    bool is_learner;
};

/* A key on which the replicas differ.  Keys with the same hash share one finding. */
struct repair_finding {
    uint64_t hash;
    bool is_decided;
    /* The key's correct digest, or 0 if the key should not exist. */
    uint64_t right;
    /* A bit mask of the answers that hold a wrong value for the key.  It is 0 unless is_decided is
     * set. */
    uint32_t wrong;
};

struct repair_vote {
    const struct repair_answer *answers;
    uint32_t count;
    /* The number of voters in the group, including those that did not answer. */
    uint32_t voters;
    /* The index of the answer that is taken as correct if there is no majority, or -1 for none. */
    int32_t trusted;
    /* True if these replicas have disagreed in this range before, and that was never decided. */
    bool is_contested;
};

/* Compares the replicas' answers, and writes up to `out_max` findings in ascending order of hash.
 * Returns the total number of findings, which may be larger. */
uint32_t repair_judge(const struct repair_vote *vote, struct repair_finding *out, uint32_t out_max);
