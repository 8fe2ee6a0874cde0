/*
 * quorum_loss_plan.h — which replica of a group goes on when its majority is lost, and what that
 * may cost.  Pure.
 *
 * Read next: quorum_loss.h.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"
#include "cluster/raft/quorum.h"

/* A replica, as its node reports it; or as it is to go on. */
struct loss_replica {
    uint32_t slot;
    bool leads;
    bool is_suspect; /* it may have lost what it acknowledged */
    bool is_unfit;   /* it cannot lead as it is */
    uint64_t term;
    uint64_t last_term, last_index;
    struct raft_config config;
};

/*   u16 slot, u8 flags (1 leads, 2 suspect, 4 unfit), u64 term, u64 last term, u64 last index,
 *   u16 size and the configuration (cluster/raft/confchange.h) */
void loss_replica_write(const struct loss_replica *replica, struct buffer *out);
/* Untrusted bytes; takes one from their beginning. */
MUST_USE bool loss_replica_read(struct slice *bytes, struct loss_replica *out);

struct loss_survivor {
    uint64_t node, incarnation;
    struct loss_replica replica;
};

enum loss_outcome {
    LOSS_NONE,       /* it has a leader, or can elect one */
    LOSS_COMPLETE,   /* no write can have been acknowledged without a survivor */
    LOSS_INCOMPLETE, /* the lost replicas may have had writes that no survivor has */
    LOSS_EMPTY,      /* no survivor has anything of it */
    LOSS_STUCK,      /* no survivor that has anything of it is fit to lead */
};

/* survivors: every node that is left, whether it holds the group or not; at least one.
 * voters_wanted: how many the list of members gives a group.  Unless the
 * outcome is NONE or STUCK, survivors[*out_best] is to lead as *out_order says. */
enum loss_outcome loss_plan(const struct loss_survivor *survivors, uint32_t count,
                            uint32_t voters_wanted, uint32_t *out_best,
                            struct loss_replica *out_order);
