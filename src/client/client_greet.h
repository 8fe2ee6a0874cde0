/*
 * client_greet.h — what a client says first on a connection, and what it learns from the answers.
 *
 * All of it goes out at once; the requests follow when the node has said that it serves.  Pure but
 * for the heap.
 */
#pragma once

#include "client/cli_resp.h"
#include "client/client_nodes.h"

enum client_greet_step {
    GREET_AUTH,
    GREET_HELLO,
    GREET_SELECT,
    GREET_PING,
    GREET_ONCE, /* does it know numbered writes? */
    GREET_NODES,
    GREET_LEVEL,
    GREET_STEPS
};

struct client_greeting {
    struct buffer wire;
    uint8_t steps[GREET_STEPS];
    uint32_t count, answered;
    bool takes_any;
    bool is_resp3;
    bool has_numbers;
    bool is_hopeless;  /* the user has to change something: password, database */
    char refusal[160]; /* why this node does not do; empty: it does */
};

struct client_greeting_words {
    const char *user, *password; /* NULL: none */
    unsigned database;
    const char *level; /* of the requests that follow first; NULL: the node's */
    bool stays_resp2;
    bool takes_any; /* also a replica, or a node that loads: nothing is asked about it */
};

void client_greet_begin(struct client_greeting *greeting,
                        const struct client_greeting_words *words);
/* Takes the next answer; false when it was the last one, or a refusal.  `nodes` learns who else
 * there is; NULL: nobody wants to know. */
bool client_greet_take(struct client_greeting *greeting, const struct cli_reply *reply,
                       struct client_nodes *nodes);
