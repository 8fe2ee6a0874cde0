/*
 * remote.h — the second way into the router, beside the front: what forwarding brings.
 *
 *   remote.c    frames; the requests of other nodes, and those that waited for this one to lead
 *   answered.c  a leader's answer: the request is settled, sent again, or planned again
 *   inquiry.c   before writes are sent again, the leader is asked which of them have run
 *   inquired.c  the leader answers that question
 *   deposed.c   what this node had under way as a leader is forwarded
 *   regroup.c   what is kept while the groups change is planned again
 */
#pragma once

#include "request/exec/forward/forward.h"

struct forward_wire_answer;
struct kept;

/* A frame of a CLIENT link. */
void remote_on_frame(struct forward *forward, const struct peer_event *event, uint64_t now_ms);
/* Once per iteration: deadlines, runs or sends what has waited, and sends the answers. */
void remote_flush(struct forward *forward, uint64_t now_ms);
/* Forwards the requests that a lost leadership has left behind (deposed.c).  It has to be called
 * after apply, and before this node takes its own answers. */
void remote_orphans_step(struct forward *forward);
/* Takes the replies to requests that ran here.  Also right before the groups change. */
void remote_own_answers_take(struct forward *forward);
/* The groups are others now: what is kept is sorted anew, and sent again. */
void remote_regroup(struct forward *forward);

/* For this folder.  The answers in a frame; false: malformed. */
MUST_USE bool kept_answers_take(struct forward *forward, struct slice body);
/* True: its answer says that it needs other groups, and it is with the coordinator now. */
bool kept_has_strayed(struct forward *forward, struct kept *kept, struct slice resp);
/* Sends those on that are parked, if it is their turn. */
void remote_unpark(struct forward *forward);
/* Returns the request as it was given to forward_send. */
struct request kept_as_given(struct forward *forward, const struct kept *kept);
/* Sends the inquiries that are due, and lets the groups go on that know enough. */
void inquiries_step(struct forward *forward);
/* Takes an answer of the kind FORWARD_ANSWER_FINDINGS.  Returns false if it is malformed. */
MUST_USE bool inquiry_findings_take(struct forward *forward,
                                    const struct forward_wire_answer *answer);
/* Answers an inquiry that `node` has sent over the link.  Returns false if it is malformed. */
MUST_USE bool inquired_answer(struct forward *forward, uint64_t link, uint64_t node,
                              struct slice body);
