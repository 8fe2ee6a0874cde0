/*
 * upgrade.h — raises the cluster version, which enables the features of a new release
 * (base/features.h).
 *
 * The leader of the meta group decides it, at CLUSTER UPGRADE or with `auto-upgrade`.  It proposes
 * the newest version when it has applied all of its log, and every member is connected to it and
 * runs a program that supports that version.  Nodes that join later are checked against the result.
 * It waits for a member that would refuse writes at that version, since there is no way back.
 * It also waits until all members have the same logins (login_survey.h).
 *
 * A node learns of the decision from the meta group's log, or sooner from any member that knows it
 * (network/peer/peer_version.c).  It writes its meta files first, and only then logs, sends or
 * accepts anything of the new version.  So the previous release can either read a whole data
 * directory, or refuses to open it.
 */
#pragma once

#include "base/buffer.h"

#include <stdint.h>

struct cluster;

enum { UPGRADE_ADVICE_BYTES = 320 };

struct upgrade {
    /* The operator's next step towards the upgrade, or "" if the cluster version is already the
     * newest. */
    char advice[UPGRADE_ADVICE_BYTES];
    /* True if the cluster was ready for the upgrade at the last check, and that has been logged. */
    bool was_ready;
    /* True if this member is above the machine's limit, which it does not apply yet. */
    bool is_machine_full;
    /* The time at which to retry the upgrade after the meta files could not be written. */
    uint64_t retry_ms;
};

/* Adopts any cluster version that the log has decided, and logs if an upgrade is pending.  Call it
 * once the data is loaded. */
void upgrade_start(struct cluster *cluster);
/* Checks whether the cluster is ready to upgrade, and proposes the upgrade if `auto-upgrade` is on.
 * Call it a few times a second. */
void upgrade_step(struct cluster *cluster);
/* Adopts a newer cluster version that the meta group has decided or another member has announced.
 * Returns false if it could not be written to disk. */
bool upgrade_follow(struct cluster *cluster);
/* Tells the other members whether this one is above the machine's limit (node/container_limits.h)
 * that the upgrade would apply. */
void upgrade_note_machine(struct cluster *cluster, bool is_full);

enum upgrade_readiness {
    UPGRADE_READY,
    /* A member is not connected to this node, so its release is unknown. */
    UPGRADE_UNHEARD,
    /* A member still runs the previous release. */
    UPGRADE_TOO_OLD,
    /* A member's machine is so full that the upgrade would stop writes. */
    UPGRADE_TOO_FULL,
    /* The links are to require TLS, and a member's certificates do not serve for that. */
    UPGRADE_UNFIT_FOR_TLS,
    /* A member has other logins than this node, which leads, or has not told them. */
    UPGRADE_LOGINS_DIFFER,
};
/* Returns whether the cluster version could be raised now, and appends to `advice` what the
 * operator has to do next. */
enum upgrade_readiness upgrade_readiness(const struct cluster *cluster, struct buffer *advice);
/* Returns true while the leader is still comparing the members' logins for a decision.  Ask for the
 * readiness at once when it returns false. */
[[nodiscard]] bool upgrade_awaits_logins(struct cluster *cluster);
enum upgrade_outcome { UPGRADE_PROPOSED, UPGRADE_NOT_NOW, UPGRADE_DONE, UPGRADE_UNWRITTEN };
/* Proposes the newest cluster version.  Call it only on the meta group's leader, once
 * upgrade_readiness returns UPGRADE_READY. */
[[nodiscard]] enum upgrade_outcome upgrade_propose(struct cluster *cluster);
/* Returns true if the meta group's leader may admit a node that supports cluster versions only up
 * to `version_max`. */
bool upgrade_admits(const struct cluster *cluster, uint32_t version_max);
