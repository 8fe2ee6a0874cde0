/*
 * noop_write_as_read.c — tries to answer a write as a read on the client's node, if it would change
 * nothing there (partition/noop_writes.h).  The same holds for a script that has lately changed
 * nothing (try_script_as_read.h).
 *
 * A leader with a lease answers at once.  Any other replica may be behind, so the write waits for a
 * read index, and is tested again.  If it would change something by then, it continues as a write.
 * It also does if a write of its connection follows: in RPOP q, LPUSH q x the pop stays in front.
 *
 * In a pipeline, the write qualifies only if all unanswered requests of its connection wait for
 * that index too, so that nothing of the connection is under way.  Once one of them goes to the
 * leader, all later ones follow it.
 *
 * The write is never forwarded as a read.  A retried attempt could arrive late and take effect, and
 * only the log would show that the write has already been answered.
 */
#include "request/route/route.h"

#include "partition/key_locks.h"
#include "partition/noop_writes.h"
#include "partition/try_script_as_read.h"
#include "request/common/read_your_writes.h"
#include "request/exec/forward/forward.h"
#include "request/exec/read/local_reads.h"

static bool may_answer_now(const struct shard *shard, struct replica *replica,
                           const struct request *request)
{
    return replica_may_read(replica, shard->consensus->now_ms) &&
           shard->disputed_count + shard->damaged_count == 0 &&
           !locks_block_read(shard, request->scope, request->command, request->argc, request->argv);
}

/* Returns true if waiting for a read index is likely to pay off for a no-op write.  A follower is
 * usually one commit behind its client, who may have just released the lock that it asks for, so
 * waiting would only add a round trip.  But a client that repeats a command without pause would
 * never let the follower catch up.
 *
 * The next request of a pipeline may send the write to the leader after all.  That costs little if
 * it would have been forwarded anyway, as pops and the writes of a follower are. */
static bool is_worth_an_index(const struct replica *replica, const struct request *request)
{
    bool may_be_followed = request->command->is_noop != NULL &&
                           (!replica_is_leader(replica) || request_is_pop(request));
    return request->follows_unanswered ||
           ((may_be_followed || (!request->is_followed && !conn_has_input(request->conn))) &&
            (seen_is_applied(replica, request->conn) || request->follows_same_command));
}

/* Returns true if this node has accepted requests that may not be in its replica's log yet. */
static bool has_unlogged_writes(const struct dispatch *dispatch, const struct replica *replica)
{
    return dispatch->queues.count > 0 ||
           (dispatch->forward != NULL && forward_holds(dispatch->forward, replica->group));
}

/* Returns true if the write or script is expected to change nothing.  A script is excluded if its
 * client uses tracking, which the leader does, or if it has waited for its code, since it would
 * lose its deadline. */
static bool may_change_nothing(const struct dispatch *dispatch, const struct replica *replica,
                               const struct request *request, const struct noop_write *write)
{
    if (request->command->is_noop == NULL) {
        return conn_state(request->conn)->subscriber == NULL && request->since_ms == 0 &&
               script_trial_is_due(dispatch->shard, replica, &write->call) &&
               !local_reads_would_overtake(dispatch, replica, &write->call);
    }
    return !(command_is_deletion(request->command) && has_unlogged_writes(dispatch, replica)) &&
           noop_write_holds(dispatch->shard, replica, write);
}

bool route_as_read(struct dispatch *dispatch, struct request *request)
{
    struct shard *shard = dispatch->shard;
    struct replica *replica = consensus_replica(shard->consensus, request->scope);
    if (request->follows_unanswered && !local_reads_hold_all_before(replica, request)) {
        return false;
    }
    struct noop_write write = {
        .call = { .command = request->command, .argc = request->argc, .argv = request->argv },
        .place = request->place,
        .now_ms = shard->now_ms,
    };
    /* An idempotent request is excluded, because its reply has to be stored under its sequence
     * number. */
    if (request->asker.kind != ASKER_CLIENT || request->origin.node != 0 ||
        request->wire_bytes > LOCAL_READ_BYTES_MAX) {
        return false;
    }
    bool is_now = !request->follows_unanswered && may_answer_now(shard, replica, request);
    if ((!is_now &&
         !(is_worth_an_index(replica, request) && local_reads_have_room(dispatch, replica))) ||
        !may_change_nothing(dispatch, replica, request, &write) ||
        write_refusal_here(dispatch, request) != NULL) {
        return false;
    }
    if (is_now) {
        return request->command->is_noop != NULL
                   ? noop_write_answer(shard, &write, &request->asker)
                   : script_trial_answer(shard, replica, &write, &request->asker);
    }
    return local_reads_take(dispatch, replica, request) == OUTCOME_WAITING;
}
