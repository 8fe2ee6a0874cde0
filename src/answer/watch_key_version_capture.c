/*
 * watch_key_version_capture.c — see watch_key_version_capture.h.
 */
#include "answer/watch_key_version_capture.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/text.h"
#include "network/server/transaction.h"

#include <string.h>

struct watching {
    struct asker client;
    /* The connection's `unwatched` counter when the WATCH was sent.  If that has changed, the
     * watches were cancelled and the versions are discarded. */
    uint64_t unwatched;
    uint32_t count;
    /* The watched keys.  Their bytes follow this array in the same allocation. */
    struct slice keys[] COUNTED_BY(count);
};

struct asker watching_asker(struct conn *conn, uint64_t ticket, uint32_t argc,
                            const struct slice *argv)
{
    size_t bytes = 0;
    for (uint32_t i = 1; i < argc; i++) {
        bytes += argv[i].size;
    }
    size_t head = sizeof(struct watching) + (argc - 1) * sizeof(struct slice);
    struct watching *watching = mem_alloc(head + bytes);
    struct transaction *transaction = transaction_of(conn_info(conn));
    watching->client = asker_client(conn, ticket);
    watching->unwatched = transaction->unwatched;
    watching->count = argc - 1;
    char *to = (char *)watching + head;
    for (uint32_t i = 1; i < argc; i++) {
        watching->keys[i - 1] = slice_make(to, argv[i].size);
        if (argv[i].size > 0) {
            memcpy(to, argv[i].data, argv[i].size);
            to += argv[i].size;
        }
    }
    transaction->awaited++;
    return (struct asker){ .kind = ASKER_WATCHING, .watching = watching };
}

/* Removes the next RESP line of watch_command's reply, and returns it without its type byte.
 * Returns an empty slice if the type is not `kind`. */
static struct slice line_take(struct slice *left, char kind)
{
    const char *end = left->size == 0 ? NULL : memchr(left->data, '\r', left->size);
    if (end == NULL || left->data[0] != kind) {
        return (struct slice){ 0 };
    }
    struct slice line = slice_make(left->data + 1, (size_t)(end - left->data) - 1);
    *left = slice_make(end + 2, left->size - line.size - 3);
    return line;
}

/* Stores the watched keys' versions in the connection's transaction.  Returns an error message if
 * that fails, or else NULL. */
static const char *versions_keep(const struct watching *watching, struct slice resp)
{
    uint64_t count = 0;
    if (!text_to_u64(line_take(&resp, '*'), &count) || count != watching->count) {
        return "ERR the partition's leader runs another version of WATCH; finish the upgrade";
    }
    for (uint32_t i = 0; i < watching->count; i++) {
        uint64_t version = 0;
        struct slice text = line_take(&resp, ':');
        if (!text_to_u64(text, &version)) {
            return "ERR a partition sent a malformed reply";
        }
        if (!transaction_watch(conn_info(watching->client.client.conn), watching->keys[i], text)) {
            return "ERR the watched keys are too large; watch fewer";
        }
    }
    return NULL;
}

void watching_answered(struct answers *answers, struct watching *watching, struct slice resp,
                       const struct command *command)
{
    struct conn *conn = watching->client.client.conn;
    struct transaction *transaction = transaction_of(conn_info(conn));
    ASSERT(transaction->awaited > 0);
    transaction->awaited--;
    const char *wrong = NULL;
    bool is_wanted = transaction->unwatched == watching->unwatched;
    if (resp.data[0] != '-' && is_wanted) {
        wrong = versions_keep(watching, resp);
    }
    if (is_wanted && (resp.data[0] == '-' || wrong != NULL)) {
        transaction_lose_watch(conn_info(conn));
    }
    transaction_trim(conn_info(conn));
    struct reply *reply = answer_begin(answers, &watching->client);
    if (resp.data[0] == '-') {
        reply_replay(reply, resp);
    } else if (wrong != NULL) {
        reply_error(reply, wrong);
    } else {
        reply_ok(reply);
    }
    answer_end(answers, &watching->client, command);
    mem_free(watching);
}

struct conn *watching_conn(const struct watching *watching)
{
    return watching->client.client.conn;
}

struct asker watching_client(const struct watching *watching)
{
    return watching->client;
}

void watching_drop(struct watching *watching)
{
    mem_free(watching);
}
