/*
 * front.c — the request path's hooks in the node's event loop: resuming waiting requests, deadlines
 * and cleanup (front.h).
 */
#include "request/front/front_internal.h"

#include "base/compare.h"
#include "base/mem.h"
#include "changes/changes.h"
#include "changes/psync/psync.h"
#include "request/exec/block/block.h"
#include "request/exec/forward/poison_requests.h"
#include "request/exec/leader/leader.h"
#include "request/exec/read/local_reads.h"
#include "request/exec/txn/txn.h"
#include "request/route/attach_script_code.h"
#include "request/route/pop_redelivery.h"

void front_deinit(struct dispatch *dispatch)
{
    if (dispatch->front == NULL) {
        /* The node never began to serve clients, so there is nothing to free. */
        return;
    }
    search_free(dispatch);
    queues_free(dispatch);
    local_reads_free(&dispatch->local_reads);
    buffer_free(&dispatch->captured);
    arena_free(&dispatch->arena);
    arena_free(&dispatch->front->names);
    mem_free(dispatch->front->reads);
    mem_free(dispatch->strayed_scripts);
    catalog_free(dispatch);
    runs_free(dispatch->front);
    rate_limits_deinit(&dispatch->front->rates);
    poison_deinit(&dispatch->poison);
    admin_wait_free(dispatch);
    admin_files_free(dispatch);
}

void front_pause(struct dispatch *dispatch, uint64_t until_ms, bool writes_only)
{
    if (until_ms != 0 && dispatch->pause_until_ms > dispatch->shard->timer_ms) {
        until_ms = max_u64(until_ms, dispatch->pause_until_ms);
        writes_only &= (dispatch->holds & HOLD_PAUSE) == 0;
    }
    bool held_reads = (dispatch->holds & HOLD_PAUSE) != 0;
    dispatch->pause_until_ms = until_ms;
    backpressure_hold(dispatch, HOLD_PAUSE, until_ms != 0 && !writes_only);
    if (until_ms == 0 || (held_reads && writes_only)) {
        server_wake_all(dispatch->server);
    }
}

static void ask_for_copy(void *context, struct conn *conn, uint32_t argc, struct slice *argv,
                         struct answer_taker *taker)
{
    struct dispatch *dispatch = context;
    const struct keyspace *keyspace = &dispatch->shard->keyspace;
    struct request request = {
        .conn = conn,
        .argv = argv,
        .argc = argc,
        .command = command_resolve(argc, argv),
        .place = { .partition = keyspace_partition(keyspace, argv[1]),
                   .hash = keyspace_hash(keyspace, argv[1]),
                   .is_known = true },
        .has_asker = true,
        .asker = { .kind = ASKER_TAKER, .taker = taker },
    };
    if (request.command->id == COMMAND_ID_readout) {
        front_run(dispatch, &request);
    } else {
        catalog_ask(dispatch, &(struct words){ .argc = argc, .argv = argv }, taker);
    }
}

void front_resume(struct dispatch *dispatch)
{
    if (dispatch->pause_until_ms != 0 && dispatch->shard->timer_ms >= dispatch->pause_until_ms) {
        front_pause(dispatch, 0, false);
    }
    route_resume_blocked(dispatch);
    runs_end(dispatch);
    search_resume(dispatch);
    catalog_resume(dispatch);
    redeliver_step(dispatch);
    route_resume(dispatch);
    psync_step(dispatch->changes->psync, ask_for_copy, dispatch);
}

uint64_t front_deadline_ms(const struct dispatch *dispatch)
{
    /* The log may have drained inside aof_flush, after this iteration's front_resume.  No event
     * reports that, so the loop must not sleep. */
    if (route_has_work(dispatch) || dispatch->front->answered_runs != NULL) {
        return 0;
    }
    const uint64_t due_ms[] = {
        dispatch->pause_until_ms != 0 ? dispatch->pause_until_ms : UINT64_MAX,
        dispatch->txns != NULL ? txns_deadline_ms(dispatch->txns) : UINT64_MAX,
        admin_wait_deadline_ms(dispatch),
        psync_deadline_ms(dispatch->changes->psync),
        search_deadline_ms(dispatch),
        block_deadline_ms(dispatch->block),
        queues_deadline_ms(dispatch),
        catalog_deadline_ms(dispatch),
        redeliver_deadline_ms(dispatch),
    };
    uint64_t first_ms = UINT64_MAX;
    for (size_t i = 0; i < ARRAY_COUNT(due_ms); i++) {
        first_ms = due_ms[i] < first_ms ? due_ms[i] : first_ms;
    }
    return first_ms;
}
