/*
 * cli_changes.c — see cli_changes.h.
 */
#include "cli/changes/cli_changes.h"

struct minidb_feed *cli_changes_open(const struct cli_conn *like, const char *from,
                                     const char *pattern)
{
    char name[CLIENT_HOST_BYTES_MAX + 16];
    cli_conn_name(like, name, sizeof(name));
    struct minidb *db = minidb_open(
        &(struct minidb_options){ .nodes = name, .user = like->user, .password = like->password });
    if (db == NULL) {
        return NULL;
    }
    db->link.tls = like->link.tls;
    struct minidb_feed *feed = minidb_feed_open(db, from, pattern);
    minidb_close(db);
    return feed;
}
