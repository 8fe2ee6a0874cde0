/*
 * commit.h — the attempts of a batch: its steps, their replies, and its outcome.
 */
#pragma once

#include "request/exec/txn/coordinator/queue/queue.h"

/* ── phases.c ────────────────────────────────────────────────────────────────────────────────── */

extern const char txn_locked[];

void batch_attempt(struct batch *batch);
/* The leaders keep the locks of a coordinator that they hear. */
void batch_touch(struct batch *batch);
/* These go on when all replies of a round are in: of RUNNING, PREPARING, and the decision's. */
void batch_run_on(struct batch *batch);
void batch_decide(struct batch *batch);
void batch_tell_others(struct batch *batch);
/* What any reply says of its leader: clocks, indexes, the grant. */
void part_note_reply(struct part *part, const struct step_reply *reply);

/* ── replies.c ───────────────────────────────────────────────────────────────────────────────── */

/* For each part in txns->replied. */
void part_on_reply(struct part *part);

/* ── outcome.c ───────────────────────────────────────────────────────────────────────────────── */

/* These two end the attempt, when no reply is due any more.  They may free the batch. */
void batch_succeed(struct batch *batch);
void batch_retry_or_fail(struct batch *batch);

/* Nothing was decided, and nothing will be.  There is a next attempt, unless batch->failure says
 * otherwise. */
void batch_abort(struct batch *batch);
/* Its locks are gone, or what it has read has changed. */
void batch_lose(struct batch *batch);
/* batch->failure goes to the requests that it is about, and the others get another attempt.  part
 * NULL: it is about the one that runs. */
void batch_abort_some(struct batch *batch, const struct part *part);
void batch_abort_with(struct batch *batch, const struct part *part, const char *error);
/* The next attempts take smaller portions, until the failure concerns one request or partition. */
void batch_abort_and_divide(struct batch *batch);
/* Its requests have only their steps in common. */
bool batch_has_strangers(const struct batch *batch);
/* Whether a failure of the part may be that of only some of its requests or partitions. */
bool part_is_divisible(const struct part *part);

/* The error is its answer when the batch ends; the second is for all that use the part, and
 * returns their number. */
void request_stop_with(struct txn_request *request, struct slice resp);
uint32_t batch_stop_users(struct batch *batch, const struct part *part, struct slice resp);
/* Answers it now, and frees it. */
void request_fail_with(struct txns *txns, struct txn_request *request, struct slice resp);
/* A read at ANY that follows is answered by no replica that lacks what the request has seen. */
void batch_note_seen(const struct batch *batch, const struct txn_request *request);

/* ── home.c ──────────────────────────────────────────────────────────────────────────────────── */

/* Before any other part is made, so that the steps go to the delegate's very partition. */
void home_for_delegated(struct batch *batch);
/* When all requests have run.  NULL: nothing is to be logged. */
struct part *home_of(struct batch *batch);

/* ── sending.c ───────────────────────────────────────────────────────────────────────────────── */

struct step part_step(const struct part *part, enum step_kind kind, struct slice body);
/* The batch awaits the reply.  Only a DECIDE has an origin. */
void part_send(struct part *part, enum step_kind kind, struct slice body,
               const struct request_origin *origin);
/* Nobody waits for the reply. */
void part_tell(const struct part *part, enum step_kind kind);
/* Asks the part's leader for a reply, and nothing else. */
void part_probe(struct part *part);
/* The part's next effects: with the last of them it prepares, or decides. */
void part_send_effects(struct part *part);
/* That of its first request, with the digest. */
struct request_origin batch_origin(const struct batch *batch);
void workspace_fill_versions(const struct workspace *workspace, struct buffer *answer);
/* Whether the coordinator sends the COMMITs, and answers after them. */
static inline bool workspace_awaits_commits(const struct workspace *workspace)
{
    return workspace->versions.size > 0 || workspace->promotes;
}

/* ── stranding.c ─────────────────────────────────────────────────────────────────────────────── */

/* Before a round of locks, and before the decision.  True: the attempt is aborted. */
bool strand_if_unrouted(struct batch *batch);
bool strand_if_home_unrouted(struct batch *batch);
/* A key of the part is stuck.  The attempt is aborted, and rests. */
void strand_at_stuck(struct part *part);
/* To be called once in each interval. */
void strand_if_unheard(struct batch *batch, uint64_t interval_ms);

/* ── survey.c ────────────────────────────────────────────────────────────────────────────────── */

/* batch may be NULL. */
bool survey_may_join(const struct batch *batch, const struct txn_request *request);
/* Sees each reply, also a late one. */
void survey_note_reply(const struct part *part);
/* How long an attempt may keep its locks. */
uint64_t survey_lock_ms(const struct batch *batch);
/* These two do nothing for other batches.  The second delays an attempt that is to take locks. */
void survey_end_attempt(struct batch *batch);
void survey_rest(struct batch *batch);

/* ── skipping.c ──────────────────────────────────────────────────────────────────────────────── */

bool skipping_suits(const struct batch *batch);
/* When all leaders have replied: takes requests out of the batch. */
void skipping_end(struct batch *batch);
