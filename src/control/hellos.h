/*
 * hellos.h — what each other member has last said of itself on a link.
 *
 * The list of members changes only by consensus, which needs links.  So a member's own HELLO is the
 * first source of its address, and the only one of its further ports.
 */
#pragma once

#include "network/peer/protocol_peer.h"

struct cluster;
struct hellos;
struct peer_event;

struct last_hello {
    uint64_t number;
    /* The member has announced a clean stop of the process that sent `hello`. */
    bool is_stopping;
    /* Its field `node` is empty until the member has sent one. */
    struct peer_hello hello;
    /* The HELLO arrived at this time of Raft's clock. */
    uint64_t heard_ms;
};

struct hellos *hellos_new(void);
void hellos_free(struct hellos *hellos); /* NULL is allowed */
/* Keeps one entry for each other member of the list. */
void hellos_follow(struct cluster *cluster);
/* A link to or from a member has come up. */
void hellos_on_link(struct cluster *cluster, const struct peer_event *event);
/* Returns whether the list or an address has changed since the last call. */
bool hellos_take_moved(struct hellos *hellos);

/* Returns NULL for this node, and for nodes that hellos_follow has not seen. */
struct last_hello *hellos_of(const struct cluster *cluster, uint64_t number);
/* Returns whether the member has announced a stop, and is still linked. */
bool hellos_is_stopping(const struct cluster *cluster, uint64_t number);
