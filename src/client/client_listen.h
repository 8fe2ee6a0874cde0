/*
 * client_listen.h — subscriptions, which outlive connections.
 *
 * They share the connection of all requests.  Each is a request of its own, whose answer is the
 * push that confirms it; all other pushes are messages.  On a new connection all are sent again.
 */
#pragma once

#include "client/cli_resp.h"
#include "minidb/minidb.h"

struct client_subscription {
    enum minidb_topic topic;
    struct buffer name;
};

struct client_listening {
    minidb_heard *heard; /* NULL: nobody wants to know */
    void *context;
    struct client_subscription *list; /* owned */
    uint32_t count;
    uint32_t renewing; /* requests under way that subscribe again */
    bool is_lost;      /* the program was told so, and not yet that it is over */
    bool is_due;       /* all have to be sent again ... */
    uint64_t due_ms;   /* ... but not before */
    bool is_monitor;   /* the connection may be one */
    uint64_t told;     /* calls of `heard` */
};

void client_listen_free(struct client_listening *listening);
/* Queues the request for a new subscription, which is kept once it is confirmed. */
void client_listen_ask(struct minidb *db, enum minidb_topic topic, struct slice name,
                       minidb_done *done, void *context);
void client_listen_keep(struct client_listening *listening, enum minidb_topic topic,
                        struct slice name);
/* True: what has come answers no request, and the program has been told. */
bool client_listen_take(struct minidb *db, const struct cli_reply *reply);
/* The connection has been left. */
void client_listen_lost(struct minidb *db);
/* Queues what is due: the subscriptions again, or a PING for a node that says nothing. */
void client_listen_step(struct minidb *db, uint64_t now_ms);
/* When that is; UINT64_MAX: never. */
uint64_t client_listen_due_ms(const struct minidb *db);
