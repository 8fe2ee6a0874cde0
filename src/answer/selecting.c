/*
 * selecting.c — see selecting.h.
 */
#include "answer/selecting.h"

#include "base/assert.h"
#include "base/mem.h"
#include "services/push/tentative.h"

struct selecting {
    struct asker client;
    /* As they were. */
    uint8_t database;
    enum consistency consistency;
    bool no_evict, no_touch, read_only;
    struct buffer name, lib_name, lib_version;
};

struct selecting *selecting_new(struct conn *conn)
{
    const struct conn_info *info = conn_info(conn);
    struct selecting *selecting = mem_alloc(sizeof(*selecting));
    *selecting = (struct selecting){
        .client = asker_client(conn, 0),
        .database = info->database,
        .consistency = info->consistency,
        .no_evict = info->no_evict,
        .no_touch = info->no_touch,
        .read_only = info->read_only,
    };
    buffer_append_slice(&selecting->name, buffer_slice(&info->name));
    buffer_append_slice(&selecting->lib_name, buffer_slice(&info->lib_name));
    buffer_append_slice(&selecting->lib_version, buffer_slice(&info->lib_version));
    return selecting;
}

static bool differ(const struct buffer *one, const struct buffer *other)
{
    return !slice_equal(buffer_slice(one), buffer_slice(other));
}

bool selecting_has_changed(const struct selecting *selecting)
{
    const struct conn_info *info = conn_info(selecting_conn(selecting));
    return info->database != selecting->database || info->consistency != selecting->consistency ||
           info->no_evict != selecting->no_evict || info->no_touch != selecting->no_touch ||
           info->read_only != selecting->read_only || differ(&info->name, &selecting->name) ||
           differ(&info->lib_name, &selecting->lib_name) ||
           differ(&info->lib_version, &selecting->lib_version) ||
           (info->subscriber != NULL && info->subscriber->tentative != NULL);
}

static void put_back(struct buffer *to, const struct buffer *before)
{
    to->size = 0;
    buffer_append_slice(to, buffer_slice(before));
}

void selecting_undo(struct selecting *selecting)
{
    if (selecting == NULL) {
        return;
    }
    struct conn_info *info = conn_info(selecting_conn(selecting));
    info->database = selecting->database;
    info->consistency = selecting->consistency;
    info->no_evict = selecting->no_evict;
    info->no_touch = selecting->no_touch;
    info->read_only = selecting->read_only;
    put_back(&info->name, &selecting->name);
    put_back(&info->lib_name, &selecting->lib_name);
    put_back(&info->lib_version, &selecting->lib_version);
    tentative_end(info->subscriber, /* has_run= */ false);
    selecting_drop(selecting);
}

struct asker selecting_asker(struct selecting *selecting, uint64_t ticket)
{
    selecting->client.client.ticket = ticket;
    conn_info(selecting_conn(selecting))->selecting++;
    return (struct asker){ .kind = ASKER_SELECTING, .selecting = selecting };
}

void selecting_answered(struct answers *answers, struct selecting *selecting, struct slice resp,
                        uint64_t version, const struct command *command)
{
    struct asker client = selecting->client;
    struct conn_info *info = conn_info(client.client.conn);
    ASSERT(info->selecting > 0);
    info->selecting--;
    if (resp.size > 1 && resp.data[0] == '*' && resp.data[1] != '-') {
        tentative_end(info->subscriber, /* has_run= */ true);
        selecting_drop(selecting);
    } else {
        selecting_undo(selecting);
    }
    struct reply *reply = answer_begin(answers, &client);
    if (version > 0) {
        reply_version(reply, version);
    }
    reply_replay(reply, resp);
    answer_end(answers, &client, command);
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
    buffer_free(&selecting->name);
    buffer_free(&selecting->lib_name);
    buffer_free(&selecting->lib_version);
    mem_free(selecting);
}
