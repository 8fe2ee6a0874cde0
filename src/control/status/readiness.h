/*
 * readiness.h — whether this node counts towards the majority of its groups, and can serve most
 * keys.  /readyz, INFO, the metrics, the status page, systemd and the log all get this one answer.
 *
 * A follower cannot tell from its log how far behind it is.  So it asks its leader for a read
 * index, which leaders of every release answer.  It is current if it has that index applied and on
 * its disk soon after it asked.  It asks again once a second while its log grows, and not at all
 * while its group is idle.
 *
 * Nothing in the cluster is decided by readiness, so no node waits for another to be ready.
 *
 * Read next: readiness_rule.h.
 */
#pragma once

#include "control/status/readiness_rule.h"

struct cluster;
struct replica_watch;

enum { READINESS_REASON_BYTES = 128 };

/* Part of struct cluster; it begins as zeros.  Times are by io_clock_ns. */
struct readiness {
    struct replica_watch *watches; /* owned, by slot; NULL on a lone node */
    uint64_t generation;           /* of the layout that the watches belong to */
    struct readiness_tally tally;
    enum readiness_verdict verdict;
    bool is_established;  /* it has been ready since its start */
    bool has_said_so;     /* the log has caught_up, and no not_ready after that */
    uint64_t looked_ms;   /* when the verdict was made */
    uint64_t unready_ms;  /* when it last ceased to be ready; 0: it never has */
    uint64_t progress_ms; /* when it last depended on no node that is away */
};

void readiness_deinit(struct readiness *readiness);
/* Several times a second, on a lone node too. */
void readiness_step(struct cluster *cluster);

/* False: `reason` says why not.  True: it is empty. */
bool readiness_check(const struct cluster *cluster, char reason[READINESS_REASON_BYTES]);
/* The node has been waiting for other nodes for some seconds, so time alone will not make it ready.
 */
bool readiness_is_blocked(const struct cluster *cluster);
/* For longer than an election takes, the node has had no link to a leader that lives, or has known
 * no leader for half of the partitions.  Its clients had better go to another node. */
bool readiness_is_cut_off(const struct cluster *cluster);
