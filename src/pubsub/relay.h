/*
 * relay.h — makes the subscribers of all nodes those of one server.
 *
 * Over the CLIENT link that it dialed, a node tells each other one how many subscribers it has for
 * each topic, and gets the events that they are to have.
 *
 *   SUBSCRIBE   is confirmed when all linked nodes know of it
 *   PUBLISH     goes to the nodes that have subscribers, and is answered when they have delivered
 *               it.  It stays behind the messages of the commits that its node has heard of
 *   a commit    is delivered by each node that holds the partition, at apply.  Each holder also
 *               sends it to the other nodes, which deliver the first copy.  Who misses one, as when
 *               groups move, asks for it.  Of several groups each one's leader sends it to all,
 *               behind the commits that it has heard of (relay_commits.c)
 *
 * A broken link alone disconnects nobody: PUBLISH waits for the next one, which carries the
 * unanswered messages again.  But a node that others have lost too is given up (relay_return.c).
 * A node that publishes without it says so: by way of the others, before the PUBLISH is answered,
 * and before all else on the next link.  Then its subscribers are disconnected.  So they are when
 * their node reaches less than half of the cluster; there nothing is published either.
 *
 * A SUBSCRIBE does not wait for a node that has been given up.  So a node that was stopped or has
 * heard too few others asks them before it answers a PUBLISH.  If it then finds that one of them
 * has restarted, it disconnects its subscribers (relay_lease.c).
 *
 * In a large cluster only a node that has subscribers dials all others; its first SUBSCRIBE waits
 * for that.  Reports (control/health/reports.h) say which nodes have some, and which are alive.
 *
 * Read next: relay_wire.h, relay_internal.h.
 */
#pragma once

#include "answer/answers.h"
#include "services/push/push.h"

struct log;
struct members;
struct peer_event;
struct peers;
struct relay;
struct replica;
struct shard;

/* All are borrowed; log may be NULL.  It begins to work when the keyspace has its `push`, and the
 * cluster's version allows it. */
struct relay *relay_new(struct shard *shard, struct peers *peers, const struct members *members,
                        struct log *log);
void relay_free(struct relay *relay); /* NULL is allowed; the askers get no answer */

enum relay_state {
    RELAY_READY,
    RELAY_LINKING, /* it will be one of the others within RELAY_LINKS_MS */
    RELAY_CUT_OFF,
};
enum relay_state relay_state(const struct relay *relay);

/* To be asked before each relay_publish.  True: this node may have been given up, and needs a
 * moment to hear from the others; or it waits for the link of another. */
bool relay_publish_waits(struct relay *relay);
/* The asker is a client of this node, and is answered with the number of subscribers. */
void relay_publish(struct relay *relay, const struct event *event, const struct asker *asker);
/* Calls `answer` when all nodes know this node's subscriptions as they are now. */
typedef void relay_answer_fn(struct reply *reply);
void relay_confirm(struct relay *relay, const struct asker *asker, relay_answer_fn *answer);

/* For the messages of a transaction across groups, before they are logged (reporter.c). */
void relay_name_reporters(const struct shard *shard, struct buffer *messages);

/* A forward_numbered_fn: so NOLOOP knows a write that another node has logged. */
void relay_on_numbered(struct relay *relay, const struct asker *asker,
                       const struct request_origin *origin);
/* Of a large cluster: whether this node has subscribers, and so needs its links (to be called a few
 * times a second); what another node reports. */
bool relay_is_listening(const struct relay *relay);
void relay_keep_links(struct relay *relay);
void relay_note_listener(struct relay *relay, uint64_t number, bool is_listening);

/* The replica's role, term or leader has changed. */
void relay_on_leader_changed(struct relay *relay, const struct replica *replica);
/* The group may have lost its commits after `index`, whose positions are used again.  Subscribers
 * and caching clients are disconnected. */
void relay_forget_commits(struct relay *relay, uint32_t group, uint64_t index);

/* Sees all events of the CLIENT links.  True: it was a frame of its own. */
bool relay_on_event(struct relay *relay, const struct peer_event *event);
/* Once per iteration, behind apply: delivers, answers and sends. */
void relay_flush(struct relay *relay);
bool relay_has_work(const struct relay *relay);
/* For who keeps the links alive during a long command, which leaves the reports current. */
void relay_stand_in(struct relay *relay);
