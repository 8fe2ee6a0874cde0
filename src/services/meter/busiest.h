/*
 * busiest.h — which users and clients keep the cluster busy (TOPCLIENTS, and the status page).
 *
 * A *client* is all connections with the same user, host and name, so that a pool counts as one,
 * and so does a program that connects for each request.  Requests pay nothing for this: a
 * connection reports its totals once a second, and when it closes.
 *
 * Each node counts its own connections, over the last one to two BUSIEST_PERIOD_MS.  Its tables are
 * bounded, and a newcomer displaces the least busy row of its set.  A node tells its busiest rows
 * as a *part*, and whoever has asked joins the parts of all nodes.  A part is a list of rows:
 *
 *   kind, key, requests, bytes in, bytes out, nanoseconds (each a second), the id of a connection
 *
 * Numbers are varints, and a text follows its size.  A key is a text of three texts: user, host and
 * name.  A user's row has only the first.
 */
#pragma once

#include "base/buffer.h"

struct busiest_row;
struct conn_activity;
struct conn_info;
struct reply;

enum {
    BUSIEST_PERIOD_MS = 10000,
    BUSIEST_ROWS_MAX = 1024, /* A node counts so many users, and so many clients. */
    BUSIEST_SHOWN_MAX = 32,  /* A part has so many of each for each order. */
    BUSIEST_TEXT_BYTES = 96, /* Longer names are cut. */
};

enum busiest_kind { BUSIEST_USERS, BUSIEST_CLIENTS, BUSIEST_KINDS };

/* A zeroed one is empty. */
struct busiest {
    /* This is NULL, or has BUSIEST_ROWS_MAX places for each kind.  It owns the rows. */
    struct busiest_row **rows;
    /* The period before began at this time, the present one at that, and the last tick was then. */
    uint64_t before_ms, period_ms, now_ms;
};

/* Also forgets all rows, and may be used again afterwards. */
void busiest_deinit(struct busiest *busiest);
void busiest_tick(struct busiest *busiest, uint64_t now_ms);
void busiest_add(struct busiest *busiest, struct slice user, const struct conn_info *info,
                 const struct conn_activity *activity);
void busiest_part_write(const struct busiest *busiest, struct buffer *out);

enum busiest_order {
    BUSIEST_BY_REQUESTS,
    BUSIEST_BY_BYTES,
    BUSIEST_BY_TIME,
    BUSIEST_BY_ANY, /* A row ranks by its largest share of one of the three. */
};

struct busiest_query {
    enum busiest_order order;
    uint32_t count;
    /* Nothing in the reply says who a user or a client is. */
    bool hides_names;
};

struct busiest_part {
    const char *node;
    /* This is the node's reply in RESP3: a string with its part, or an error. */
    struct slice resp;
};

/* Replies with a map of `users`, `clients`, and the nodes whose parts are `missing`. */
void busiest_reply(struct reply *reply, struct busiest_query query,
                   const struct busiest_part *parts, uint32_t count);
