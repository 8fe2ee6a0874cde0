/*
 * pipeline_once.c — a write that its client numbers, over RESP (command/once.h).
 */
#include "command/once.h"

#include "network/server/transaction.h"
#include "request/pipeline_internal.h"

void once_unwrap(struct staged *staged)
{
    struct once once;
    /* A MULTI may be among the requests that are held; then this one is read again behind them. */
    bool is_early = !staged->has_asker && conn_info(staged->conn)->held > 0;
    if (!is_early && !transaction_is_open(conn_info(staged->conn)) &&
        once_parse(staged->argc, staged->argv, &once) == ONCE_FITS) {
        staged->argv += ONCE_WORDS;
        staged->argc -= ONCE_WORDS;
        staged->command = once.command;
        staged->origin_node = pipeline_session(once.client);
        staged->origin_seq = once.seq;
    }
}
