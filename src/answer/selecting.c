/*
 * selecting.c — see selecting.h.
 */
#include "answer/selecting.h"

#include "base/assert.h"
#include "base/mem.h"

struct selecting {
    struct asker client;
    uint8_t before;
};

struct asker selecting_asker(struct conn *conn, uint64_t ticket, uint8_t before)
{
    struct selecting *selecting = mem_alloc(sizeof(*selecting));
    *selecting = (struct selecting){ asker_client(conn, ticket), before };
    conn_info(conn)->selecting++;
    return (struct asker){ .kind = ASKER_SELECTING, .selecting = selecting };
}

void selecting_answered(struct answers *answers, struct selecting *selecting, struct slice resp,
                        uint64_t version, const struct command *command)
{
    struct conn_info *info = conn_info(selecting->client.client.conn);
    bool has_run = resp.size > 1 && resp.data[0] == '*' && resp.data[1] != '-';
    ASSERT(info->selecting > 0);
    info->selecting--;
    info->database = has_run ? info->database : selecting->before;
    struct reply *reply = answer_begin(answers, &selecting->client);
    if (version > 0) {
        reply_version(reply, version);
    }
    reply_replay(reply, resp);
    answer_end(answers, &selecting->client, command);
    mem_free(selecting);
}

struct conn *selecting_conn(const struct selecting *selecting)
{
    return selecting->client.client.conn;
}

struct asker selecting_client(const struct selecting *selecting)
{
    return selecting->client;
}

void selecting_drop(struct selecting *selecting)
{
    mem_free(selecting);
}
