/*
 * launch.h — where waiting requests go next: into a batch, to their group, or to another node.
 */
#pragma once

#include "request/exec/txn/coordinator/commit/commit.h"

/* ── batching.c ──────────────────────────────────────────────────────────────────────────────── */

bool launch_is_due(const struct txns *txns);
/* A pass over the requests that wait.  It pauses at each that goes straight to its group, and
 * returns that.  At its end it launches the batches, and returns NULL. */
void launch_begin(struct txns *txns);
struct request *launch_next(struct txns *txns);

/* ── bundle.c ────────────────────────────────────────────────────────────────────────────────── */

/* In a pass, for a request whose turn it is.  True: it has left, with those behind it. */
bool bundle_takes(struct txns *txns, struct txn_request *first);
void bundles_step(struct txns *txns);
void bundles_deinit(struct txns *txns);
