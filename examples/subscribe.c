/*
 * subscribe.c — prints the messages of a channel, whichever nodes die meanwhile.
 *
 *     cc subscribe.c $(pkg-config --cflags --libs libminidb) -o subscribe
 *     ./subscribe "127.0.0.1:7001 127.0.0.1:7002" news
 *
 * It ends with the message "end".  Without a channel it monitors.
 */
#include <minidb/minidb.h>

#include <stdio.h>
#include <string.h>

static void heard(void *context, const struct minidb_message *message)
{
    int *is_over = context;
    int size = (int)message->text.size;
    if (message->news == MINIDB_LOST) {
        printf("lost: %.*s\n", size, message->text.data);
    } else if (message->news == MINIDB_RESUMED) {
        /* Whoever must miss nothing reads here what has happened meanwhile. */
        printf("listening at %.*s\n", size, message->text.data);
    } else {
        printf("%.*s\n", size, message->text.data);
        *is_over |= size == 3 && memcmp(message->text.data, "end", 3) == 0;
    }
    (void)fflush(stdout);
}

int main(int argc, char **argv)
{
    struct minidb *db = argc > 1 ? minidb_open(&(struct minidb_options){ .nodes = argv[1] }) : NULL;
    if (db == NULL) {
        (void)fprintf(stderr, "usage: subscribe NODES [CHANNEL]\n");
        return 2;
    }
    int is_over = 0;
    const char *channel = argc > 2 ? argv[2] : "";
    const struct minidb_reply *reply = NULL;
    minidb_on_message(db, heard, &is_over);
    enum minidb_outcome outcome = minidb_subscribe(
        db, &reply, argc > 2 ? MINIDB_CHANNEL : MINIDB_MONITOR, channel, strlen(channel));
    if (outcome == MINIDB_DONE) {
        printf("listening at %s\n", minidb_node(db));
        (void)fflush(stdout);
    } else {
        (void)fprintf(stderr, "%s\n", reply->text);
    }
    while (outcome == MINIDB_DONE && !is_over) {
        minidb_receive(db, -1);
    }
    minidb_close(db);
    return outcome == MINIDB_DONE ? 0 : 1;
}
