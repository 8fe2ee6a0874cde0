/*
 * claims.h — nodes that have asked to replace a member under its id, and still wait.
 *
 * Admission notes them, and the alerts name them: without a majority nobody can admit them.
 */
#pragma once

#include "meta/members.h"

struct cluster;

struct join_claim {
    uint64_t number, incarnation;
    /* The node has a copy of the member's data directory.  Otherwise its disk is empty. */
    bool is_copy;
    /* The claim expires at this value of the shard's timer_ms. */
    uint64_t until_ms;
};

enum claimant { CLAIMANT_NONE, CLAIMANT_COPY, CLAIMANT_EMPTY };

/* A node has asked to join over this link.  That is a claim if a member has its id. */
void claim_note(struct cluster *cluster, const struct member *newcomer, uint64_t link);
/* `member` points into cluster->members.  The claimant may be this very node. */
enum claimant claimant_of(const struct cluster *cluster, const struct member *member);
