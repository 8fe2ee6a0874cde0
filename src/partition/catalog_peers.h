/*
 * catalog_peers.h — keeps the nodes' copies of the catalog from going stale, without partition 0.
 *
 * Whatever replaces or removes code raises the catalog's revision (services/catalog/catalog.h).
 * A node empties its copy when it hears of a higher one.  Two rules make it hear in time:
 *
 *   a call     uses the copy only under a lease: within the last second, half of the members, or a
 *              read of partition 0, have told this node the highest revision that they know
 *   a change   is acknowledged when all members know its revision.  If some are silent, the others
 *              must be so many that every lease needs one of them, and the old leases must be over
 *
 * A library changes only while copies are suspended: its node first spreads a revision that says
 * so.  FCALL carries the revision of its code, and whoever runs it and knows a later one reads the
 * catalog instead.  So no call runs old code after another has run the new.  Any node ends a
 * suspension whose time is over.
 *
 * Leases are not on disk.  A member counts for leases only once it has read the revision from
 * partition 0, since its start and since a node last joined or left.
 *
 * CLUSTER RECOVER may take the catalog back to an older revision.  The first node that reads such a
 * one has it raised again, so that all drop the lost code and trust the replicas.
 *
 * A node asks all others in rounds, over its CLIENT links.  A round may name code that the node
 * lacks: the replicas of partition 0 send it, and so does a node that has it unsaved.  A round may
 * also ask them to settle: to save their unsaved scripts, and to apply the revision that they know.
 *
 * Times are those of io_clock_ns, and a round goes by the time at which it began.
 *
 * Read next: request/front/catalog.c, docs/internals/FORMAT-WIRE.md.
 */
#pragma once

#include "services/catalog/catalog_copy.h"

struct catalog_witness;
struct leader_hints;
struct peer_event;
struct shard;

enum { PEER_FRAME_CATALOG = 130 }; /* CLIENT channel */
enum { CATALOG_LEASE_MS = 1000 };

/* Others may read the fields up to `is_awaited`. */
struct catalog_peers {
    struct catalog_copy *copy; /* owned */
    uint64_t revision;         /* the highest that this node knows */
    bool is_informed;          /* it counts for leases */
    bool is_ahead;             /* the catalog has lost that revision */
    uint32_t changes;          /* of libraries, for which this node has suspended the copies */
    bool must_read;            /* it has asked for the end of a suspension */
    bool is_awaited;           /* somebody waits for the unsaved scripts */

    struct shard *shard;   /* borrowed */
    uint64_t leased_ns;    /* the lease runs from here; 0: there was none */
    uint64_t revised_ns;   /* since when this node knows `revision` */
    uint64_t resume_ms;    /* of the shard's timer: when it looks for suspensions that are over */
    uint64_t suspended_ms; /* likewise: since when it has known only suspended ones */
    uint64_t spread;       /* a revision whose change may be acknowledged */

    struct catalog_witness *witnesses; /* owned: the members, as they joined; NULL: not in use */
    uint32_t count;
    uint64_t epoch;                   /* of the list of members that was looked at last */
    uint64_t roster;                  /* a hash of who they are */
    uint64_t roster_epoch, roster_ns; /* since when this node knows them so */

    uint64_t round_ns, settle_ns; /* the latest round, and the latest that asks to settle */
    bool is_open;                 /* some member may still have to be asked */
    bool is_due;                  /* nobody has been asked of the latest round yet */
    bool owes_answers;            /* some member waits for this node to settle */
    struct buffer wanted;         /* owned: the names for the next frames */
};

/* What a change of the catalog may conclude from the members' answers. */
struct catalog_spreading {
    uint64_t revision;
    uint64_t enough_ns; /* since when enough of them know it; 0: they do not */
};

void catalog_peers_init(struct catalog_peers *peers, struct shard *shard);
void catalog_peers_deinit(struct catalog_peers *peers);
/* Whether copies are in use: from cluster version 0.4 on, once there have been several groups.
 * The functions below need that, except for the loop's. */
bool catalog_peers_are_on(struct catalog_peers *peers);

/* This node has to call the next function, above all to count for leases. */
static inline bool catalog_peers_need_revision(const struct catalog_peers *peers)
{
    return peers->witnesses != NULL && (!peers->is_informed || peers->must_read);
}
/* A linearizable read of partition 0 that began at asked_ns has shown this revision. */
void catalog_peers_learn(struct catalog_peers *peers, uint64_t revision, uint64_t asked_ns);
/* Copies are suspended, and calls of functions had better wait for the end of that. */
bool catalog_peers_are_changing(const struct catalog_peers *peers);
/* When the next function has a suspension to end, in the shard's timer_ms; UINT64_MAX: never. */
static inline uint64_t catalog_peers_resume_ms(const struct catalog_peers *peers)
{
    return catalog_is_suspended(peers->revision) ? peers->resume_ms : UINT64_MAX;
}
/* Adds calls to an EXEC for the catalog, if that has to raise its revision. */
void catalog_peers_add_repair(struct catalog_peers *peers, struct words *words);
/* Whether a call that had arrived by then may use what this node has.  Keeps the lease going. */
bool catalog_peers_lease(struct catalog_peers *peers, uint64_t arrived_ns);
/* Only keeps it going, if there is one.  peers may be NULL. */
void catalog_peers_keep_lease(struct catalog_peers *peers);
/* In this node's replica, if that has the revision, or in its copy. */
MUST_USE bool catalog_peers_find(struct catalog_peers *peers, enum catalog_kind kind,
                                 struct slice name, struct catalog_function *out);

/* Whether the body of an EVAL compiles. */
bool catalog_peers_may_keep(struct catalog_peers *peers, struct slice body);

/* The next round asks for this code. */
void catalog_peers_want(struct catalog_peers *peers, enum catalog_kind kind, struct slice name);
/* Returns the round. */
uint64_t catalog_peers_ask(struct catalog_peers *peers, bool settles);
/* Tells the members the revision of this node's replica, and waits for nothing. */
void catalog_peers_announce(struct catalog_peers *peers);
/* All members that can be reached have answered, or were waited for long enough. */
bool catalog_peers_have_answered(const struct catalog_peers *peers, uint64_t round_ns,
                                 bool settles);
/* No call that arrives from now on, at any node, uses an older revision. */
bool catalog_peers_have_spread(struct catalog_peers *peers, const struct leader_hints *hints,
                               struct catalog_spreading *spreading);

/* ── the loop ────────────────────────────────────────────────────────────────────────────────── */

/* A frame of the kind PEER_FRAME_CATALOG. */
void catalog_peers_on_frame(struct catalog_peers *peers, const struct peer_event *event);
/* Once per iteration, after apply: sends questions, and the answers that had to wait. */
void catalog_peers_step(struct catalog_peers *peers);
static inline bool catalog_peers_have_work(const struct catalog_peers *peers)
{
    return peers->is_due;
}
