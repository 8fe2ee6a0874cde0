/*
 * client_reply.h — a parsed reply in the form that programs read: items beside each other, texts
 * with a 0 behind them.
 */
#pragma once

#include "client/cli_resp.h"
#include "minidb/minidb.h"

struct client_tree {
    struct minidb_reply *list; /* owned; the first one is the reply */
    uint32_t capacity;
    struct buffer text; /* of replies with more than one part */
};

/* Valid until the next call with this tree, or until `from` changes. */
const struct minidb_reply *client_tree_make(struct client_tree *tree, struct cli_reply *from);
/* An error of the client's own. */
const struct minidb_reply *client_tree_error(struct client_tree *tree, const char *text);
void client_tree_free(struct client_tree *tree);
