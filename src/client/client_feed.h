/*
 * client_feed.h — what minidb-cli needs of a feed beyond minidb/minidb.h.
 */
#pragma once

#include "client/client_nodes.h"

struct minidb_feed;

/* It may replace the password, which is of mem_alloc. */
typedef void client_password_renew(const char *file, char **password);

/* `renew` runs before each login.  `file` is borrowed. */
void client_feed_renew_password(struct minidb_feed *feed, client_password_renew *renew,
                                const char *file);
/* By itself it learns the nodes only when it connects. */
void client_feed_learn(struct minidb_feed *feed, const struct client_nodes *newer);
/* The node in use, or tried last; valid until the next minidb_feed_next or client_feed_learn. */
const struct client_node *client_feed_node(const struct minidb_feed *feed);
