/*
 * pipeline_singles.c — clients without a pipeline make a batch together.
 *
 * Finding a key waits for memory several times, and a batch waits once for all its keys
 * (command/fetch.h).  So a read that is all that its client has sent is kept, with its pass open,
 * until the other events of this iteration are through.  No reply would leave before that anyway.
 * Writes need none of this: they meet in the log.
 */
#include "request/pipeline_internal.h"

#include "base/mem.h"
#include "request/block/block.h"

enum { SINGLES_MAX = PIPELINE_BATCH / 2 }; /* the other half is for who comes next */

/* A plain read of a key, and all that its connection wants.  Nothing of that connection is under
 * way, so what staging has found stays true; and it borrows nothing from `names`. */
static bool is_single(const struct staged *staged)
{
    return staged->place.is_known && (staged->command->flags & COMMAND_READ) != 0 &&
           staged->command->spread == SPREAD_NONE && !block_is_for(staged->command) &&
           staged->argv == staged->typed && conn_owed(staged->conn) == 0 &&
           conn_is_plain(staged->conn) && conn_may_wait(staged->conn);
}

void pipeline_run_singles(struct pipeline *pipeline)
{
    struct staged *singles = pipeline->singles;
    uint32_t count = pipeline->singles_count;
    if (count == 0) {
        return;
    }
    pipeline->singles_count = 0;
    uint64_t start_ns = batch_begin(pipeline, singles, count);
    for (uint32_t i = 0; i < count; i++) {
        (void)batch_run(pipeline, &singles[i], 1, start_ns);
        conn_input_end(singles[i].conn);
    }
    batch_end(pipeline, singles, count, start_ns);
}

void pipeline_on_event(struct pipeline *pipeline, const struct io_event *event)
{
    if (UNLIKELY(pipeline->singles_count > 0 && server_is_reading(pipeline->server, event))) {
        pipeline_run_singles(pipeline);
        if (!server_owns(pipeline->server, event)) {
            return;
        }
    }
    struct conn *conn = server_on_event(pipeline->server, event);
    if (conn == NULL) {
        return;
    }
    struct staged batch[PIPELINE_BATCH];
    uint32_t count = batch_take(pipeline, conn, batch);
    if (count != 1 || !is_single(&batch[0])) {
        pipeline_run_singles(pipeline);
        batch_read_on(pipeline, conn, batch, count);
        return;
    }
    if (UNLIKELY(pipeline->singles == NULL)) {
        pipeline->singles = mem_alloc(SINGLES_MAX * sizeof(*pipeline->singles));
    }
    pipeline->singles[pipeline->singles_count++] = batch[0];
    if (pipeline->singles_count == SINGLES_MAX) {
        pipeline_run_singles(pipeline);
    }
}
