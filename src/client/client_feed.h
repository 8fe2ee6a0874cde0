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
/* The node in use, or tried last; valid until the next minidb_feed_next. */
const struct client_node *client_feed_node(const struct minidb_feed *feed);
