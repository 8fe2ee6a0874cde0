/*
 * changes.c — names the keys that change, as a cache or a search index would want to know.
 *
 *     cc changes.c $(pkg-config --cflags --libs libminidb) -o changes
 *     ./changes "127.0.0.1:7001 127.0.0.1:7002" 'user:*' [POSITION]
 *
 * Started again from the last position that it printed, it misses and repeats nothing.
 */
#include <minidb/minidb.h>

#include <stdio.h>

static void consume(const struct minidb_commit *commit)
{
    for (size_t i = 0; i < commit->count; i++) {
        const struct minidb_change *change = &commit->changes[i];
        printf("%.*s %.*s\n", (int)change->words[0].size, change->words[0].data,
               (int)change->key.size, change->key.data != NULL ? change->key.data : "");
    }
    /* A real consumer stores the position atomically with its work, also that of a heartbeat. */
    printf("at %s\n", commit->position);
    (void)fflush(stdout);
}

int main(int argc, char **argv)
{
    struct minidb *db = argc > 2 ? minidb_open(&(struct minidb_options){ .nodes = argv[1] }) : NULL;
    struct minidb_feed *feed = db != NULL ? minidb_feed_open(db, argv[3], argv[2]) : NULL;
    if (feed == NULL) {
        (void)fprintf(stderr, "usage: changes NODES PATTERN [POSITION]\n");
        minidb_close(db);
        return 2;
    }
    enum minidb_feed_event event = MINIDB_FEED_TIMEOUT;
    while (event != MINIDB_FEED_TOO_OLD && event != MINIDB_FEED_FAILED) {
        const struct minidb_commit *commit = NULL;
        event = minidb_feed_next(feed, 5000, &commit);
        if (commit != NULL) {
            consume(commit);
        } else if (minidb_feed_error(feed) != NULL) {
            (void)fprintf(stderr, "%s\n", minidb_feed_error(feed));
        }
    }
    minidb_feed_close(feed);
    minidb_close(db);
    return event == MINIDB_FEED_TOO_OLD ? 3 : 1;
}
