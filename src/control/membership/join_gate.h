/*
 * join_gate.h — makes a node prove itself before a member looks at its request to join.
 *
 * A link may ask at once if its greeting has proved the cluster-secret or the cluster's key, if it
 * has a node's certificate, or if the cluster is open (join_logins.h).  Any other proves a password
 * first (join_proof.h), and until then learns no more than the member's HELLO.
 *
 *   NEW  ──>  DELAYED  ──>  CHALLENGED  ──>  PROVED
 *
 * Attempts from one address are delayed like a client's logins (services/acl/login_throttle.h), and
 * all together get a bounded share of the processor.  A link that does not go on is closed.
 *
 * Read next: admission.h.
 */
#pragma once

#include "control/membership/join_proof.h"

struct cluster;
struct join_gate;
struct peer_event;

struct join_gate *join_gate_new(void);
void join_gate_free(struct join_gate *gate);

/* Handles an event of an incoming JOIN link.  Returns true if that is a sealed request which may be
 * looked at; its text is then appended to `out`, and *out_session seals the answer. */
[[nodiscard]] bool join_gate_on_event(struct cluster *cluster, struct join_gate *gate,
                                      const struct peer_event *event, struct buffer *out,
                                      struct join_session *out_session);
/* Answers the attempts whose delay is over, and closes the links whose time is up. */
void join_gate_step(struct cluster *cluster, struct join_gate *gate);
