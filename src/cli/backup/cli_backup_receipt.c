/*
 * cli_backup_receipt.c — see cli_backup_receipt.h.
 */
#include "cli/backup/cli_backup_receipt.h"

#include "base/compiler.h"
#include "services/backup/completion_marker.h"

enum { WAIT_MS = 1000 };

void cli_receipt_send(const struct cli_conn *like)
{
    struct cli_conn conn;
    cli_conn_init_like(&conn, like);
    conn.connect_ms = conn.greeting_ms = WAIT_MS;
    if (cli_conn_open(&conn) == 0) {
        struct slice words[] = { slice_from("CLIENT"), slice_from("SETNAME"),
                                 slice_from(BACKUP_RECEIPT) };
        cli_request(&conn.output, words, ARRAY_COUNT(words));
        int ignored = cli_conn_answer_within(&conn, WAIT_MS);
        (void)ignored;
    }
    cli_conn_deinit(&conn);
}
