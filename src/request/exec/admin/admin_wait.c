/*
 * admin_wait.c — answers that wait for the disk or for other nodes.
 */
#include "request/exec/admin/admin.h"

#include "base/mem.h"
#include "config/config.h"
#include "partition/memory/relief.h"
#include "partition/snapshot/snapshots.h"
#include "repair/anti_entropy/verify.h"
#include "repair/scrub/scrub.h"
#include "replication/leader_hints.h"
#include "replication/wait_replicas.h"
#include "request/exec/admin/admin_internal.h"
#include "services/host/host.h"

/* SAVE, WAITAOF, WAIT, CLUSTER DRAIN ...: an answer that waits for the disk, or for other nodes. */
struct waiting_answer {
    struct waiting_answer *next;
    struct asker asker;
    enum command_wait wait;
    uint64_t sequence; /* WAIT_SYNC: the log position that must be on the platter */
    uint64_t round;    /* WAIT_SNAPSHOT, WAIT_MEMORY, WAIT_SCRUB: number of the round waited for */
    uint64_t acks;     /* WAIT_REPLICAS, WAIT_SYNC: as wait_replicas_begin named it */
    uint32_t replicas; /* likewise: so many; 0 for a WAIT_SYNC that counts none */
    bool needs_sync;   /* WAIT_SYNC: of this node's log */
    uint64_t compares; /* WAIT_VERIFY: as verify_ask named it */
    uint64_t index;    /* WAIT_CLUSTER: of the newest entry of the meta group, in this term */
    uint64_t term;
    int64_t count;     /* WAIT_USERS: the answer; negative: OK */
    uint64_t epoch;    /* WAIT_USERS: of the list of members with the change; 0: not decided yet */
    uint64_t until_ms; /* 0: no limit */
    /* Followers acknowledge without a sync, so they count only once they have confirmed one. */
    bool asks_for_syncs;
};

/* Waits for a commit end at the request's deadline; other commands name their own, or none. */
static uint64_t deadline_of(const struct dispatch *dispatch, struct request *request,
                            const struct command_ctx *ctx)
{
    if (ctx->wait != COMMAND_WAIT_WRITES && ctx->wait != COMMAND_WAIT_CLUSTER &&
        ctx->wait != COMMAND_WAIT_USERS) {
        return shard_timer_of(dispatch->shard, ctx->wait_until_ms);
    }
    request_note_waiting(request, dispatch->shard->timer_ms);
    return request->since_ms + dispatch->config->request_timeout; /* on a standalone node too */
}

void waiting_begin(struct dispatch *dispatch, struct request *request,
                   const struct command_ctx *ctx)
{
    bool asks_for_syncs =
        ctx->wait == COMMAND_WAIT_SYNC && dispatch->config->appendfsync != AOF_SYNC_ALWAYS;
    /* Behind unanswered writes only the majority is certain, and no more is asked for (order.c). */
    bool counts =
        (ctx->wait == COMMAND_WAIT_REPLICAS && asker_has_its_turn(request_asker(request))) ||
        (ctx->wait == COMMAND_WAIT_SYNC && ctx->wait_replicas > 0 &&
         (!asks_for_syncs ||
          feature_is_on(dispatch->shard->keyspace.cluster_version, FEATURE_FOLLOWER_SYNCS)));
    struct waiting_answer *waiting = mem_zalloc(sizeof(*waiting));
    *waiting = (struct waiting_answer){
        .next = dispatch->waiting,
        .asker = *request_asker(request),
        .wait = ctx->wait,
        .sequence = aof_recorded(dispatch->shard->aof),
        .round = ctx->wait == COMMAND_WAIT_MEMORY ? relief_ask(dispatch->relief)
                                                  : snapshots_round(dispatch->snapshots),
        .acks = counts ? wait_replicas_begin(dispatch->acks, asks_for_syncs) : 0,
        .asks_for_syncs = asks_for_syncs,
        .replicas = counts ? ctx->wait_replicas : 0,
        .needs_sync = ctx->wait == COMMAND_WAIT_SYNC && ctx->wait_count > 0,
        .count = ctx->wait == COMMAND_WAIT_USERS ? ctx->wait_count : -1,
        .compares =
            ctx->wait == COMMAND_WAIT_VERIFY ? verify_ask(dispatch->verify, &ctx->verify) : 0,
        .until_ms = deadline_of(dispatch, request, ctx),
    };
    if (waiting->needs_sync) {
        aof_sync_recorded(dispatch->shard->aof);
    }
    if (ctx->wait == COMMAND_WAIT_SCRUB) {
        waiting->round = scrub_ask(dispatch->scrub);
    }
    if (ctx->wait == COMMAND_WAIT_CLUSTER || ctx->wait == COMMAND_WAIT_USERS) {
        const struct replica *meta = consensus_replica(dispatch->shard->consensus, GROUP_META);
        waiting->index = meta->window_last;
        waiting->term = meta->term;
    }
    dispatch->waiting = waiting;
}

static bool is_synced(const struct dispatch *dispatch, const struct waiting_answer *waiting)
{
    return aof_stats(dispatch->shard->aof).synced_sequence > waiting->sequence;
}

static uint32_t followers_of(const struct dispatch *dispatch, const struct waiting_answer *waiting)
{
    return waiting->asks_for_syncs ? wait_replicas_synced(dispatch->acks, waiting->acks)
                                   : wait_replicas_count(dispatch->acks, waiting->acks);
}

enum proposal_state { PROPOSAL_OPEN, PROPOSAL_DECIDED, PROPOSAL_UNKNOWN };

/* The next leader may commit what this node has proposed, as it does after a handover. */
static enum proposal_state proposal_of(const struct dispatch *dispatch,
                                       const struct waiting_answer *waiting)
{
    const struct replica *meta = consensus_replica(dispatch->shard->consensus, GROUP_META);
    if (meta->term != waiting->term && !raft_has_entry(meta->raft, waiting->index, waiting->term)) {
        return PROPOSAL_UNKNOWN;
    }
    return meta->applied >= waiting->index ? PROPOSAL_DECIDED : PROPOSAL_OPEN;
}

static void answer_proposed(struct dispatch *dispatch, const struct waiting_answer *waiting,
                            bool in_time, struct reply *reply)
{
    bool is_decided = waiting->epoch != 0 || proposal_of(dispatch, waiting) == PROPOSAL_DECIDED;
    if (is_decided && waiting->count >= 0) {
        reply_integer(reply, waiting->count);
    } else if (is_decided) {
        reply_ok(reply);
    } else {
        reply_error(reply,
                    in_time
                        ? "UNKNOWN the cluster's leader changed; check if the command took effect"
                        : "UNKNOWN no majority answered in time; it may still take effect");
    }
}

static void answer_waiting(struct dispatch *dispatch, const struct waiting_answer *waiting,
                           bool in_time)
{
    struct answers *answers = &dispatch->shard->answers;
    struct reply *reply = answer_begin(answers, &waiting->asker);
    if (waiting->wait == COMMAND_WAIT_SYNC) {
        reply_array(reply, 2); /* WAITAOF: local, replicas */
        reply_integer(reply, is_synced(dispatch, waiting));
        reply_integer(reply, waiting->replicas > 0 ? followers_of(dispatch, waiting) : 0);
        wait_replicas_end(dispatch->acks, waiting->acks);
    } else if (waiting->wait == COMMAND_WAIT_REPLICAS) {
        reply_integer(reply, wait_replicas_count(dispatch->acks, waiting->acks));
        wait_replicas_end(dispatch->acks, waiting->acks);
    } else if (waiting->wait == COMMAND_WAIT_CLUSTER || waiting->wait == COMMAND_WAIT_USERS) {
        answer_proposed(dispatch, waiting, in_time, reply);
    } else if (waiting->wait == COMMAND_WAIT_RECOVER) {
        dispatch->host->control->recover_answer(dispatch->host->cluster, reply);
    } else if (waiting->wait == COMMAND_WAIT_SCRUB) {
        scrub_answer(dispatch->scrub, reply);
    } else if (waiting->wait == COMMAND_WAIT_VERIFY) {
        verify_ask_answer(dispatch->verify, waiting->compares, dispatch->host, reply);
    } else if (waiting->wait == COMMAND_WAIT_WRITES && !in_time) {
        reply_error(reply, "UNKNOWN the node is paused, but earlier writes are still under way");
    } else if (waiting->wait != COMMAND_WAIT_SNAPSHOT || snapshots_last_ok(dispatch->snapshots)) {
        reply_ok(reply);
    } else {
        reply_error(reply, "ERR the snapshot failed; see the log");
    }
    answer_end(answers, &waiting->asker, NULL);
}

/* Who waits without a limit may be gone for good. */
static bool waiting_is_late(const struct dispatch *dispatch, const struct waiting_answer *waiting)
{
    if (waiting->acks != 0 &&
        (server_is_stopping(dispatch->server) || conn_has_left(waiting->asker.client.conn, 0))) {
        return true; /* replies and requests wait behind it */
    }
    if (waiting->until_ms == 0) {
        return waiting->acks != 0 && conn_is_gone(waiting->asker.client.conn);
    }
    return dispatch->shard->timer_ms >= waiting->until_ms ||
           (waiting->wait == COMMAND_WAIT_VERIFY &&
            verify_ask_unserved_ms(dispatch->verify, waiting->compares) >=
                dispatch->config->request_timeout);
}

/* A client that has changed a user may log in at any node next.  A node that does not say soon that
 * it has the change is not waited for: it gets it when it catches up. */
static bool users_have_spread(const struct dispatch *dispatch, struct waiting_answer *waiting)
{
    const struct consensus *consensus = dispatch->shard->consensus;
    const struct members *members = dispatch->members;
    if (waiting->epoch == 0) {
        enum proposal_state proposal = proposal_of(dispatch, waiting);
        if (proposal != PROPOSAL_DECIDED) {
            return proposal == PROPOSAL_UNKNOWN;
        }
        uint64_t until_ms = dispatch->shard->timer_ms + dispatch->config->request_timeout / 2;
        waiting->until_ms = until_ms < waiting->until_ms ? until_ms : waiting->until_ms;
        waiting->epoch = members->epoch;
    }
    for (uint32_t i = 0; i < members->count; i++) {
        uint64_t node = members->items[i].number;
        if (peers_is_there(consensus->peers, node) &&
            leader_hints_held(dispatch->hints, node).epoch < waiting->epoch) {
            return false;
        }
    }
    return leader_hints_own_epoch(dispatch->hints) >= waiting->epoch;
}

static bool waiting_is_done(const struct dispatch *dispatch, struct waiting_answer *waiting)
{
    if (waiting->wait == COMMAND_WAIT_USERS) {
        return users_have_spread(dispatch, waiting);
    }
    if (waiting->needs_sync && !is_synced(dispatch, waiting)) {
        return false;
    }
    if (waiting->wait == COMMAND_WAIT_REPLICAS || waiting->wait == COMMAND_WAIT_SYNC) {
        return waiting->acks == 0 || /* too many wait: what is certain anyway */
               followers_of(dispatch, waiting) >= waiting->replicas;
    }
    if (waiting->wait == COMMAND_WAIT_CLUSTER) {
        return proposal_of(dispatch, waiting) != PROPOSAL_OPEN;
    }
    if (waiting->wait == COMMAND_WAIT_WRITES) {
        return dispatch->pause_until_ms == 0 || !server_has_writes(dispatch->server);
    }
    if (waiting->wait == COMMAND_WAIT_MEMORY) {
        return relief_is_done(dispatch->relief, waiting->round);
    }
    if (waiting->wait == COMMAND_WAIT_VERIFY) {
        return verify_ask_is_done(dispatch->verify, waiting->compares) ||
               conn_is_gone(waiting->asker.client.conn);
    }
    if (waiting->wait == COMMAND_WAIT_RECOVER) {
        return dispatch->host->control->is_recovered(dispatch->host->cluster);
    }
    if (waiting->wait == COMMAND_WAIT_SCRUB) {
        return scrub_is_done(dispatch->scrub, waiting->round);
    }
    return snapshots_round_done(dispatch->snapshots, waiting->round);
}

void admin_answer_waiting(struct dispatch *dispatch)
{
    for (struct waiting_answer **at = &dispatch->waiting; *at != NULL;) {
        struct waiting_answer *waiting = *at;
        bool done = waiting_is_done(dispatch, waiting);
        if (!done && !waiting_is_late(dispatch, waiting)) {
            at = &waiting->next;
            continue;
        }
        answer_waiting(dispatch, waiting, done);
        *at = waiting->next;
        mem_free(waiting);
    }
    if (UNLIKELY(dispatch->file_answers != NULL)) {
        admin_files_answer(dispatch);
    }
}

void waiting_free(struct dispatch *dispatch)
{
    while (dispatch->waiting != NULL) {
        struct waiting_answer *next = dispatch->waiting->next;
        answer_drop(&dispatch->waiting->asker);
        mem_free(dispatch->waiting);
        dispatch->waiting = next;
    }
}

uint64_t waiting_deadline_ms(const struct dispatch *dispatch)
{
    uint64_t deadline_ms = UINT64_MAX;
    for (const struct waiting_answer *at = dispatch->waiting; at != NULL; at = at->next) {
        if (at->until_ms != 0 && at->until_ms < deadline_ms) {
            deadline_ms = at->until_ms;
        }
    }
    return deadline_ms;
}
