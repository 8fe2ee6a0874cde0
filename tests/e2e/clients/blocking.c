/*
 * blocking.c — libminidb waits for longer than its timeout and its patience with a silent node.
 *
 *     blocking HOST:PORT
 */
#include <minidb/minidb.h>

#include <stdio.h>

int main(int argc, char **argv)
{
    if (argc != 2) {
        return 2;
    }
    const struct minidb_reply *reply = NULL;
    struct minidb *db =
        minidb_open(&(struct minidb_options){ .nodes = argv[1], .timeout_ms = 3000 });
    if (minidb_run(db, &reply, "LLEN jobs") != MINIDB_DONE) {
        return 1;
    }
    unsigned long before = minidb_connections(db);
    if (minidb_run(db, &reply, "BLPOP jobs 3.2") != MINIDB_DONE || reply->type != MINIDB_NULL) {
        return 1;
    }
    (void)printf("nothing, over %lu connection\n", minidb_connections(db) - before + 1);
    (void)fflush(stdout);
    if (minidb_run(db, &reply, "BRPOPLPUSH jobs {jobs}:taken 0") != MINIDB_DONE) {
        return 1;
    }
    (void)printf("%s\n", reply->text);
    minidb_close(db);
    return 0;
}
