/*
 * databases.c — libminidb writes in each given database, and reads that from the stream of changes.
 *
 *     databases HOST:PORT DATABASE...
 */
#include <minidb/minidb.h>

#include <stdio.h>
#include <stdlib.h>

enum { WAIT_MS = 5000, EVENTS_MAX = 30 };

static void change_print(struct minidb_feed *feed)
{
    const struct minidb_commit *commit = NULL;
    for (int i = 0; i < EVENTS_MAX; i++) {
        if (minidb_feed_next(feed, WAIT_MS, &commit) == MINIDB_FEED_COMMIT) {
            const struct minidb_change *change = &commit->changes[0];
            (void)printf("%.*s in %u\n", (int)change->key.size, change->key.data, change->database);
            return;
        }
    }
}

int main(int argc, char **argv)
{
    if (argc < 3) {
        return 2;
    }
    const struct minidb_commit *heartbeat = NULL;
    struct minidb *source = minidb_open(&(struct minidb_options){ .nodes = argv[1] });
    struct minidb_feed *feed = minidb_feed_open(source, NULL, "*");
    if (minidb_feed_next(feed, WAIT_MS, &heartbeat) != MINIDB_FEED_HEARTBEAT) {
        return 1;
    }
    for (int i = 2; i < argc; i++) {
        const struct minidb_reply *reply = NULL;
        struct minidb *db = minidb_open(&(struct minidb_options){
            .nodes = argv[1], .database = (unsigned)strtoul(argv[i], NULL, 10) });
        if (minidb_run(db, &reply, "SET key:%s v", argv[i]) == MINIDB_DONE) {
            change_print(feed);
        } else {
            (void)printf("no database %s\n", argv[i]);
        }
        minidb_close(db);
    }
    minidb_feed_close(feed);
    minidb_close(source);
    return 0;
}
