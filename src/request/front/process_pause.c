/*
 * process_pause.c — see process_pause.h.
 */
#include "request/front/process_pause.h"

#include "base/compare.h"
#include "io/log.h"
#include "meta/members.h"
#include "replication/consensus.h"
#include "request/front/front.h"

static const uint64_t STANDSTILL_NS = STANDSTILL_MS * UINT64_C(1000000);

/* Checks all connections for clients that gave up during the process pause.  A connection that was
 * known to be closed before is skipped. */
COLD static void find_closes(struct server *server)
{
    for (struct conn *conn = NULL; (conn = server_next_conn(server, conn)) != NULL;) {
        if (!conn_is_gone(conn)) {
            conn_judge_close(conn, CONN_CLOSE_ABANDONS);
        }
    }
}

COLD static void note_pause(struct dispatch *dispatch, uint64_t paused_ns)
{
    dispatch->shard->meter->held_ns += paused_ns;
    log_event(dispatch->log, LOG_WARN, "process_paused", LOG_U64("ms", paused_ns / 1000000),
              LOG_STR("meaning", "the process did not run: it or its machine was paused, swapping "
                                 "or short of CPU time"));
}

/* Returns true if a request with many arguments may explain why the loop has come back so late. */
static bool is_within_grace(const struct dispatch *dispatch, uint64_t now_ns)
{
    uint64_t grace_ns = dispatch->shard->consensus->timing.grace_ms * UINT64_C(1000000);
    return now_ns <= dispatch->front->standstill.after_ns + grace_ns;
}

void standstill_look(struct dispatch *dispatch, uint64_t now_ns)
{
    struct standstill *standstill = &dispatch->front->standstill;
    if (UNLIKELY(now_ns > standstill->after_ns) && standstill->after_ns != 0 &&
        dispatch->members->count > 1) {
        /* A pause within a grace looks like a long turn, so closes are checked after both. */
        find_closes(dispatch->server);
        if (!is_within_grace(dispatch, now_ns)) {
            note_pause(dispatch, now_ns - standstill->after_ns + STANDSTILL_NS);
        }
    }
    *standstill = (struct standstill){ .after_ns = now_ns + STANDSTILL_NS };
}

void standstill_note_running(struct standstill *standstill, uint64_t now_ns)
{
    if (now_ns <= standstill->after_ns) {
        standstill_allow(standstill, now_ns);
    }
}

void standstill_allow(struct standstill *standstill, uint64_t until_ns)
{
    standstill->after_ns = max_u64(standstill->after_ns, until_ns + STANDSTILL_NS);
}
