/*
 * upgrade.h — how the cluster version rises (base/features.h).
 *
 * The leader of the meta group decides it: CLUSTER UPGRADE, or `auto-upgrade`.  It proposes the
 * newest version when it has applied all of its log and every member is linked to it with a program
 * that can run at that version.  Who joins later is checked against the result.
 *
 * A node learns of the decision from the meta group's log, or sooner from any member that knows it
 * (network/peer/peer_version.c).  It writes its meta files first, and only then logs, sends or
 * takes anything of the new version.  So the release before opens a directory whole, or refuses it.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"

#include <stdint.h>

struct cluster;

enum { UPGRADE_ADVICE_BYTES = 320 };

struct upgrade {
    char advice[UPGRADE_ADVICE_BYTES]; /* what has to happen next; "": it is at the newest */
    bool was_ready;                    /* and the log has said so */
    uint64_t retry_ms;                 /* the meta files could not be written */
};

/* When the data is loaded. */
void upgrade_start(struct cluster *cluster);
/* A few times a second. */
void upgrade_step(struct cluster *cluster);
/* Takes on what has been decided or heard.  False: the disk has not let it. */
bool upgrade_follow(struct cluster *cluster);

enum upgrade_readiness {
    UPGRADE_READY,
    UPGRADE_UNHEARD, /* a member is not linked to this node */
    UPGRADE_TOO_OLD, /* a member runs the release before */
};
/* Whether the version could rise now.  `advice` says what is to be done before it can. */
enum upgrade_readiness upgrade_readiness(const struct cluster *cluster, struct buffer *advice);
enum upgrade_outcome { UPGRADE_PROPOSED, UPGRADE_NOT_NOW, UPGRADE_DONE, UPGRADE_UNWRITTEN };
/* Of the meta group's leader that is ready. */
MUST_USE enum upgrade_outcome upgrade_propose(struct cluster *cluster);
/* The meta group's leader may take in a program that runs at no later version than this. */
bool upgrade_admits(const struct cluster *cluster, uint32_t version_max);
