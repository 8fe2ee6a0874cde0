/*
 * tls.c — libminidb over TLS: a pipeline of large values, which no socket takes at once.
 *
 * usage: tls NODES CA CERT KEY [SERVER_NAME]
 */
#include <minidb/minidb.h>

#include <stdio.h>
#include <string.h>

enum { VALUES = 24, VALUE_BYTES = 1 << 20 };

static char value[VALUE_BYTES];

static void on_value(void *context, enum minidb_outcome outcome, const struct minidb_reply *reply)
{
    int *right = context;
    *right += outcome == MINIDB_DONE && reply->size == VALUE_BYTES &&
              memcmp(reply->text, value, VALUE_BYTES) == 0;
}

int main(int argc, char **argv)
{
    char error[256];
    struct minidb_options options = { .nodes = argv[1], .timeout_ms = argc > 5 ? 3000 : 100000 };
    struct minidb_tls_options tls = {
        .ca_file = argv[2], .cert_file = argv[3], .key_file = argv[4], .server_name = argv[5]
    };
    struct minidb *db = minidb_open_tls(&options, &tls, error, sizeof(error));
    const struct minidb_reply *reply = NULL;
    if (db == NULL || minidb_run(db, &reply, "DEL large") != MINIDB_DONE) {
        puts(db == NULL ? error : reply->text);
        minidb_close(db);
        return 1;
    }
    for (unsigned i = 0; i < VALUE_BYTES; i++) {
        value[i] = (char)(i % 251);
    }
    int right = 0;
    for (int i = 0; i < VALUES; i++) {
        minidb_send(db, NULL, NULL, "SET large %b", value, sizeof(value));
        minidb_send(db, on_value, &right, "GET large");
    }
    minidb_wait(db);
    printf("%d of %d, %lu connection\n", right, VALUES, minidb_connections(db));
    minidb_close(db);
    return 0;
}
