/*
 * run.h — how requests run: over copies of their keys, or as calls at the leaders.
 *
 * Nothing here sends a step.  It notes in the parts what has to be asked, and takes the results.
 */
#pragma once

#include "request/exec/txn/coordinator/coordinator.h"

/* ── workspace.c ─────────────────────────────────────────────────────────────────────────────── */

struct workspace *workspace_new(struct batch *batch);
void workspace_want_declared(struct workspace *workspace, const struct txn_request *request);
/* By the keys that it declares, or by what its earlier attempts have found.  part may be NULL. */
bool request_is_known_to_use(const struct txn_request *request, const struct part *part);
void workspace_free(struct workspace *workspace);
void workspaces_deinit(struct txns *txns);
struct part *workspace_part(struct workspace *workspace, uint32_t partition);
void part_add_effects(struct part *part, uint32_t partition, struct slice effects);
struct slice workspace_keep(struct workspace *workspace, struct slice bytes); /* in its arena */
/* False: there is no room for it in this round. */
bool part_ask(struct part *part, const struct operation *operation);
struct kv *workspace_kv(const struct workspace *workspace, uint32_t partition);
/* The request on whose behalf it is being asked, or was last used; NULL: that is not known. */
struct txn_request *part_suspect(const struct part *part);
/* NULL: the key was not asked for. */
struct copy *workspace_copy(const struct workspace *workspace, struct slice key);
/* The entry of a COPY_HERE, expired or not; NULL: the key is missing. */
const struct kv_entry *workspace_entry(const struct workspace *workspace, const struct copy *copy);
/* Asks for the key if it is new.  True: it has come. */
bool workspace_want(struct workspace *workspace, struct slice key);
/* Likewise, and the run uses it, or is a guess from now on.  NULL: not in this round. */
struct copy *workspace_need(struct workspace *workspace, struct slice key);
static inline bool copy_is_there(const struct workspace *workspace, const struct copy *copy)
{
    return copy->state == COPY_THERE || workspace->next_shipment < copy->here_from;
}
void workspace_fetch_whole(struct workspace *workspace, struct copy *copy);
/* In a wide batch.  True: the names that match have come from all partitions. */
bool workspace_need_matches(struct workspace *workspace, struct slice pattern);
/* Those of part->operations.  False: malformed. */
MUST_USE bool workspace_take(struct workspace *workspace, struct part *part, struct slice results);
/* Of its copies, or their fields, by the time of its runs. */
bool workspace_has_expired(const struct workspace *workspace);

/* ── runs.c ──────────────────────────────────────────────────────────────────────────────────── */

/* Begins a run, or resumes it.  True: the request has run, and its effects are with the parts. Else
 * some parts are wanted, or the workspace says what is to happen. */
bool run_request(struct workspace *workspace, struct txn_request *request);
/* Within a run.  True: it has paused, and all that it had asked for has come. */
bool run_await(struct workspace *workspace);
/* The same, unless a guess is the better way. */
bool run_await_or_guess(struct workspace *workspace);
/* Ends a run that has paused, if there is one.  Its request must still be there. */
void run_drop(struct workspace *workspace);
void runners_deinit(struct txns *txns);

/* ── shipping.c ──────────────────────────────────────────────────────────────────────────────── */

/* The text of a CALL or a RUN, in txns->scratch. */
struct slice shipping_encode(struct txns *txns, const struct command *command, uint32_t argc,
                             const struct slice *argv, struct writer writer);
void shipping_run(struct remote *remote, struct command_ctx *ctx);
/* The run cannot go on without the next round. */
void shipping_halt(struct workspace *workspace, struct reply *reply);
/* The calls that were deferred go with the next round. */
void shipping_send_deferred(struct workspace *workspace);

/* ── splitting.c ─────────────────────────────────────────────────────────────────────────────── */

/* False: the command needs all its values in one place, and nothing was done. */
bool splitting_run(struct workspace *workspace, struct command_ctx *ctx);
const struct remote_steps *splitting_steps(struct remote *remote, struct slice key);

/* ── clock.c ─────────────────────────────────────────────────────────────────────────────────── */

/* Before each run: sets its time, and judges the request's WATCH by it.  Returns that time, or 0 if
 * the attempt has to begin again, or deferred calls have to be sent. */
uint64_t clock_begin_run(struct workspace *workspace, struct txn_request *request);
/* Keys have come while it paused. */
void clock_resume_run(struct workspace *workspace);
/* When a run has ended that was no guess.  False: it has seen what came after its time, and is
 * repeated. */
bool clock_holds(struct workspace *workspace, struct txn_request *request, bool has_paused);
/* The request has run; the next one gets a time of its own. */
void clock_end_request(struct workspace *workspace);

/* ── read_locks.c ────────────────────────────────────────────────────────────────────────────── */

/* Whether a key that is used so should get a read lock; whether it does in this attempt.  The hash
 * counts only for KEY_SCRIPTED. */
bool read_lock_suits(const struct txns *txns, enum key_use use, uint64_t hash);
bool read_lock_is_taken(const struct batch *batch, enum key_use use, uint64_t hash);
/* Before a call that writes.  False: the attempt has to begin again. */
bool read_lock_admits_write(struct workspace *workspace, struct copy *copy);
/* When the batch has succeeded. */
void read_locks_learn(const struct workspace *workspace);

/* ── plain.c ─────────────────────────────────────────────────────────────────────────────────── */

bool plain_fits(const struct shard *shard, const struct request *record);
/* Asks for all requests of the batch; with SKIPPING_ASKS only for their keys. */
void plain_plan(struct workspace *workspace);
bool skipping_has_locked(const struct batch *batch, struct slice key);
/* The result of a USE or a RUN. */
void plain_take(struct part *part, const struct operation *operation, struct wire *results);
/* When all have come: puts the requests' messages in order. */
void plain_end(struct workspace *workspace);
/* After that, of a client's request; valid as long as the workspace. */
struct slice plain_reply(const struct txn_request *request);

/* ── listing.c ───────────────────────────────────────────────────────────────────────────────── */

/* Asks for all that the surveys of the batch need. */
void listing_plan(struct workspace *workspace);
/* The result of a NAMES. */
void listing_take(struct part *part, struct wire *results);
/* When the leaders have confirmed all: sets request->answer. */
void listing_answer(const struct workspace *workspace, struct txn_request *request);

/* ── by_key.c ────────────────────────────────────────────────────────────────────────────────── */

bool by_key_fits(const struct batch *batch);
/* Makes the parts, whose operations are the bodies of their steps. */
void by_key_plan(struct workspace *workspace);
/* When all have said theirs.  False: some key has changed, or has to be fetched. */
bool by_key_answer(struct batch *batch);

/* ── known.c ─────────────────────────────────────────────────────────────────────────────────── */

/* An index of the partition's log that was committed before now. */
uint64_t known_index(const struct txns *txns, uint32_t partition);
void known_note(struct txns *txns, uint32_t partition, uint64_t applied);
