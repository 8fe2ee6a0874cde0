/*
 * refuse.h — requests that get no good answer: refused by raft, overtaken by another leader, or too
 * late.
 *
 * A write that surely did not happen says so (consensus_not_done); one that may have entered a log
 * somewhere answers UNKNOWN.
 */
#pragma once

#include <stdint.h>

struct consensus;
struct replica;

/* The entries of this term queued from `from` on were refused by raft: nobody has seen them. */
void refuse_queued(struct consensus *consensus, struct replica *replica, uint64_t from,
                   uint64_t term);
/* The log gives way to a snapshot, or to nothing: which entries were committed is not known. */
void refuse_unknown(struct consensus *consensus, struct replica *replica);
/* Looks at all replicas: answers what has waited longer than clients should. */
void refuse_late(struct consensus *consensus);

/* The replica ends, or its partitions are no longer as of one entry. */
void refuse_all(struct consensus *consensus, struct replica *replica);
