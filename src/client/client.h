/*
 * client.h — struct minidb: what the parts of the client library share.
 *
 *   client.c         the public functions
 *   client_step.c    the way of a connection: dial, greet, serve, leave; what answers mean
 *   client_queue.h   requests that wait, and their numbers
 *   client_place.h   reads that must not be sent again
 *   client_nodes.h   which node is next
 *   client_greet.h   what is said first
 *   client_listen.h  subscriptions and their messages
 *   client_feed.h    the feed of changes, on a connection of its own
 *   client_commit.h  its commits, parsed
 *   client_link.h    the socket
 *   client_tls.h     TLS over it
 */
#pragma once

#include "client/client_format.h"
#include "client/client_greet.h"
#include "client/client_link.h"
#include "client/client_listen.h"
#include "client/client_nodes.h"
#include "client/client_queue.h"
#include "client/client_reply.h"
#include "client/client_tls.h"

enum {
    CLIENT_TIMEOUT_MS = 10000,
    CLIENT_TIMEOUT_MS_MAX = 300000,     /* nodes remember numbers for twice as long */
    CLIENT_PATIENCE_MS = 1000,          /* with a node that says nothing; doubles each time */
    CLIENT_LOGGED_BYTES_PER_MS = 20000, /* a large request gets time at this rate on top */
};

enum client_state {
    CLIENT_AWAY,       /* no connection */
    CLIENT_CONNECTING, /* the socket */
    CLIENT_GREETING,
    CLIENT_SERVED,
};

/* A call that waits for one request. */
struct client_awaited {
    bool is_over;
    enum minidb_outcome outcome;
    const struct minidb_reply *reply;
};

struct minidb {
    char *user, *password; /* owned; NULL: none */
    unsigned database;
    uint32_t timeout_ms;
    struct client_nodes nodes;
    struct client_queue queue;
    struct client_link link;
    struct client_tls *tls; /* owned; NULL: the link has none, or somebody else's */
    struct client_greeting greeting;
    struct client_tree tree;
    struct client_words words;
    struct client_listening listening;
    enum client_state state;
    size_t greeting_sent;
    bool is_pinned;    /* to the nodes that were given: it learns no others */
    bool is_leaving;   /* for another node, as soon as nothing is under way here */
    bool has_input;    /* something may lie unparsed */
    uint64_t dial_ms;  /* no node may be tried before */
    uint64_t send_ms;  /* nothing is sent before: it was refused */
    uint64_t heard_ms; /* the node last took or gave something */
    uint32_t pause_ms, patience_ms;
    unsigned long connections;
    struct client_awaited *awaited; /* NULL: nobody waits for one request */
    char node[CLIENT_HOST_BYTES_MAX + 16];
    char trouble[CLIENT_HOST_BYTES_MAX + 448]; /* why the last node did not do */
};

uint64_t client_now_ms(void);
/* Owned by the caller; NULL of NULL. */
char *client_text_copy(const char *text);
/* Everything that can be done without waiting. */
void client_step(struct minidb *db, uint64_t now_ms);
/* The next request goes to the n-th of the known nodes, counted round and round. */
void client_move(struct minidb *db, uint32_t n);
/* Tells what became of requests, and frees the list. */
void client_tell(struct minidb *db, struct client_endings *endings);
/* When client_step is due even if nothing comes; UINT64_MAX: never. */
uint64_t client_due_ms(const struct minidb *db);
