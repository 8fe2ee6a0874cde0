/*
 * peer_key.h — the cluster's random key, as links see it.  The module is pure.
 *
 * Without a cluster-secret, links prove this key by the same proof (peer_proof.h).  Members can
 * come to hold different keys, so each key has a rank, and a member gives its key up for one that
 * outranks it (control/membership/cluster_key.h).  A HELLO names the key by an id that does not
 * reveal it.
 */
#pragma once

#include <stdint.h>

enum { PEER_KEY_BYTES = 32, PEER_KEY_TEXT_BYTES = 2 * PEER_KEY_BYTES + 1 };

/* These numbers are stored and sent. */
enum peer_key_rank : uint8_t {
    /* The node belongs to no cluster, or to one below version 0.9. */
    PEER_KEY_NONE,
    /* The member has made it because its directory had none.  Nobody else knows it. */
    PEER_KEY_STAND_IN,
    /* It was made at the upgrade, and the members have yet to agree on one. */
    PEER_KEY_PROPOSED,
    /* It was a stand-in, and has been shared since. */
    PEER_KEY_SUBSTITUTE,
    /* It was made at the founding, or agreed on after the upgrade. */
    PEER_KEY_ORIGINAL,
};

struct peer_key {
    enum peer_key_rank rank;
    uint8_t bytes[PEER_KEY_BYTES];
};

/* Returns true if a node with a key of this rank has links only with those who prove it. */
static inline bool peer_key_is_demanded(unsigned rank)
{
    return rank != PEER_KEY_NONE && rank != PEER_KEY_PROPOSED;
}

/* Returns true if this is the rank of a key that is stored, and that other nodes may get. */
static inline bool peer_key_is_shared(unsigned rank)
{
    return rank >= PEER_KEY_PROPOSED && rank <= PEER_KEY_ORIGINAL;
}

/* Returns true if the holder of `other` has to give it up for `key`. */
bool peer_key_outranks(const struct peer_key *key, const struct peer_key *other);
/* Writes the key in hex.  That text takes the place of a cluster-secret. */
void peer_key_text(const struct peer_key *key, char out[PEER_KEY_TEXT_BYTES]);
/* Writes the key's id, which has 32 hex digits. */
void peer_key_id(const struct peer_key *key, char out[33]);
