/*
 * quorum.h — reads that ask the replicas instead of the leader: QUORUM and ALL.
 *
 *   QUORUM   a majority says where its logs end: that is how much the answering replica must have
 *            applied (watermark.h).  No leader and no clock is needed.  The replies of a
 *            majority agree, else the read is not answered by those who are wrong.
 *   ALL      every replica has applied as much, and all give the same reply.  Learners too, unless
 *            they say that they have no copy yet
 *
 * The answer is this node's own replica's, if it has one; else that of a replica that is asked for
 * it.  All reads of a turn leave in one frame to each node, with a question for each partition.
 *
 * What is at the end of a log may never be committed while nobody leads.  A read that it does not
 * concern is answered all the same (partition/settled.h).  Others go to the leader when a heartbeat
 * has passed and there is one, or fail after `request-timeout`.  At a node without a replica, a
 * read at ALL waits until a leader has named the replicas (leader_hints.h).
 *
 * In order.  On one connection reads of a partition do not go back, and do not see what was sent
 * behind them: they are answered in their order, what follows a write of its connection goes to the
 * leader as well, and a write waits in its connection until the reads before it are answered
 * (quorum_holds).  Behind a read at ALL everything waits.
 *
 * Contradictions are counted, logged, and kept for whoever repairs replicas.
 *
 * Read next: quorum_internal.h, quorum_value.h (what is compared), quorum_wire.h.
 */
#pragma once

#include "answer/answers.h"
#include "network/peer/peers.h"
#include "request/request.h"

struct consensus;
struct forward;
struct leader_hints;
struct log;
struct members;
struct quorum;
struct shard;
struct slice;

enum { PEER_FRAME_LEVEL_ASK = 14, PEER_FRAME_LEVEL_TELL = 15 }; /* CLIENT channel */

/* What it works with; all borrowed. */
struct quorum_ground {
    struct consensus *consensus;
    struct shard *shard;
    struct peers *peers;
    struct forward *forward;
    const struct members *members;
    const struct leader_hints *hints;
    struct log *log;
};

struct quorum *quorum_new(const struct quorum_ground *ground);
void quorum_free(struct quorum *quorum); /* NULL is allowed; the askers get no answer */

/* OUTCOME_REPLAN: the leader has to be asked.  Nothing is answered before this returns. */
MUST_USE enum outcome quorum_ask(struct quorum *quorum, const struct request *request);
/* True while a request of the connection has to wait for reads before it; of a `partition`, or of
 * any (UINT32_MAX). */
bool quorum_holds(const struct conn *conn, uint32_t partition, bool is_write);

/* Frames of the CLIENT links.  True: it was for us.  may_count: this node's log takes part in
 * decisions (cluster_has_asked_around). */
bool quorum_on_frame(struct quorum *quorum, const struct peer_event *event, bool may_count);
/* The groups are about to be others: reads at QUORUM go to the leaders, and those at ALL are
 * set aside.  Once the groups are others, the second function asks for these again. */
void quorum_leave_groups(struct quorum *quorum);
void quorum_enter_groups(struct quorum *quorum);

/* Once per iteration, before remote_flush: asks, and answers what can be answered by now. */
void quorum_flush(struct quorum *quorum, bool may_count);
uint64_t quorum_deadline_ms(const struct quorum *quorum); /* UINT64_MAX: none */

struct quorum_stats {
    uint64_t reads;          /* asked at QUORUM or ALL, by partition */
    uint64_t to_leader;      /* of them: handed on */
    uint64_t failed;         /* of them: answered by an error of ours */
    uint64_t contradictions; /* reads for which replicas contradicted each other */
    uint64_t under_way;
};
struct quorum_stats quorum_stats(const struct quorum *quorum);

/* Replicas of the partition contradict each other. */
struct quorum_doubt {
    uint32_t partition;
    uint64_t node; /* whose replica a majority contradicts; 0: no majority agrees */
};
/* The next that was found, each partition once until it is taken; false: none. */
bool quorum_next_doubt(struct quorum *quorum, struct quorum_doubt *out);
