/*
 * feed_lag.c — a consumer of the stream of changes that measures how late each commit comes.
 *
 *     feed_lag HOST:PORT CHANGES
 *
 * Prints an empty line when the stream has begun, and after so many changes the 99th percentile of
 * their lag in milliseconds.
 */
#include <minidb/minidb.h>

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum { LAG_MS_MAX = 60000, IDLE_HEARTBEATS_MAX = 60 };

static size_t lag_ms(const struct minidb_commit *commit)
{
    struct timespec now = { 0 };
    (void)clock_gettime(CLOCK_REALTIME, &now);
    long long ms = now.tv_sec * 1000 + now.tv_nsec / 1000000 - commit->time_ms;
    return ms < 0 ? 0 : ms < LAG_MS_MAX ? (size_t)ms : LAG_MS_MAX;
}

static const struct minidb_commit *next(struct minidb_feed *feed)
{
    static unsigned heartbeats;
    const struct minidb_commit *commit = NULL;
    enum minidb_feed_event event = minidb_feed_next(feed, LAG_MS_MAX, &commit);
    heartbeats = event == MINIDB_FEED_HEARTBEAT ? heartbeats + 1 : 0;
    if (event > MINIDB_FEED_HEARTBEAT || heartbeats > IDLE_HEARTBEATS_MAX) {
        const char *error = minidb_feed_error(feed);
        (void)fprintf(stderr, "feed_lag: %s\n", error != NULL ? error : "changes are missing");
        exit(1);
    }
    return commit;
}

int main(int argc, char **argv)
{
    static size_t by_lag[LAG_MS_MAX + 1];
    struct minidb *db =
        argc == 3 ? minidb_open(&(struct minidb_options){ .nodes = argv[1] }) : NULL;
    struct minidb_feed *feed = db != NULL ? minidb_feed_open(db, NULL, NULL) : NULL;
    if (feed == NULL) {
        (void)fputs("usage: feed_lag HOST:PORT CHANGES\n", stderr);
        return 1;
    }
    size_t seen = next(feed)->count;
    printf("\n");
    (void)fflush(stdout);
    for (size_t wanted = strtoul(argv[2], NULL, 10); seen < wanted;) {
        const struct minidb_commit *commit = next(feed);
        by_lag[lag_ms(commit)] += commit->count;
        seen += commit->count;
    }
    size_t ms = 0;
    for (size_t quicker = by_lag[0]; quicker < seen / 100 * 99; quicker += by_lag[ms]) {
        ms++;
    }
    printf("%zu\n", ms);
    minidb_feed_close(feed);
    minidb_close(db);
    return 0;
}
