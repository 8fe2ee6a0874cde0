/*
 * remote.h — handles what arrives through forwarding: other nodes' requests, and the answers to
 * this node's.  It is the second entry into the router, beside the front end.
 *
 *   remote.c                     frames; the requests of other nodes, and those that waited for
 *                                this one to lead
 *   forwarded_reply_handling.c   a leader's answer: the request is completed, sent again, or
 *                                planned again
 *   in_doubt_inquiry.c           before writes are sent again, the leader is asked which of them
 *                                have run
 *   in_doubt_inquiry_leader.c    the leader answers that question
 *   forward_after_step_down.c    a deposed leader forwards the requests that it had in flight
 *   reroute_after_split.c        forwarded requests are planned again when the groups split or
 *                                merge
 */
#pragma once

#include "request/exec/forward/forward.h"

struct forward_wire_answer;
struct kept;

/* Handles a frame from another node on a CLIENT link, which carries forwarded requests and their
 * answers. */
void remote_on_frame(struct forward *forward, const struct peer_event *event, uint64_t now_ms);
/* Expires overdue forwarded requests, runs or sends the waiting ones, and sends the answers.  Call
 * it once per loop iteration. */
void remote_flush(struct forward *forward, uint64_t now_ms);
/* Forwards the requests that were in flight when this node lost a leadership
 * (forward_after_step_down.c).  Call it after applying entries, and before
 * remote_own_answers_take. */
void remote_orphans_step(struct forward *forward);
/* Processes the replies to the requests that this node has forwarded to itself.  It also has to be
 * called right before the groups change. */
void remote_own_answers_take(struct forward *forward);
/* Reroutes and resends all unanswered forwarded requests after the Raft groups have split or
 * merged. */
void remote_regroup(struct forward *forward);

/* Processes the answers in a frame from a leader.  Returns false if the frame is malformed.  This
 * and the functions below are internal to this folder. */
[[nodiscard]] bool kept_answers_take(struct forward *forward, struct slice body);
/* Returns true if `resp` says that the forwarded request needs keys of other groups, and the
 * request has been passed to the transaction coordinator or failed. */
bool kept_has_strayed(struct forward *forward, struct kept *kept, struct slice resp);
/* Resends the requests that were held back (parked) after a group split, once their turn has
 * come. */
void remote_unpark(struct forward *forward);
/* Returns a forwarded request as it was originally passed to forward_send. */
struct request kept_as_given(const struct kept *kept);
/* Sends the due inquiries about in-doubt writes, and lets each group's queue resume once it knows
 * which writes have run. */
void inquiries_step(struct forward *forward);
/* Processes a leader's answer to an inquiry about in-doubt writes (FORWARD_ANSWER_FINDINGS).
 * Returns false if it is malformed. */
[[nodiscard]] bool inquiry_findings_take(struct forward *forward,
                                         const struct forward_wire_answer *answer);
/* Tells `node` which of its in-doubt writes have run, in answer to its inquiry over `link`.
 * Returns false if the inquiry is malformed. */
[[nodiscard]] bool inquired_answer(struct forward *forward, uint64_t link, uint64_t node,
                                   struct slice body);
