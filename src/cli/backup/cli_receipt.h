/*
 * cli_receipt.h — tells a node that a backup is on disk (services/backup/receipt.h).
 */
#pragma once

#include "cli/cli_conn.h"

/* A continuous backup sends a receipt this often. */
enum { CLI_RECEIPT_MS = 30000 };

/* Uses a connection of its own to the node of `like`.  A failure is ignored. */
void cli_receipt_send(const struct cli_conn *like);
