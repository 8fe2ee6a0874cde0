/*
 * link_tls.h — decides whether links speak TLS where `tls-cluster` is not written out.
 *
 * A node whose clients must speak TLS (`port 0` with a `tls-port`) asks the same of other nodes.
 * Its options alone cannot decide that, because the other members may be unable to:
 *
 *   the node                                     its links
 *   waits for its first admission                only TLS, so a false seed cannot ask for less
 *   has no other member, at version 0.9          only TLS
 *   has `requires_tls` in its meta file          only TLS, also if its plain port is open again
 *   has certificates that serve between nodes    TLS with each member with which that works
 *   has other certificates                       plain
 *
 * A member sets `requires_tls` from cluster version 0.9 on, once all members say that they speak
 * TLS, or one says that it speaks nothing else.  That cuts nobody off.  Only a `tls-cluster` of
 * `no` or `optional`, or a start without TLS, clears it again.
 *
 * So the links of a cluster of 0.8.0 turn to TLS as its nodes restart, and CLUSTER UPGRADE only
 * ends the tolerance for plain ones.  It waits for members whose certificates do not serve.
 *
 * Read next: config/config_tls.h, network/peer/peer_tls_fallback.c.
 */
#pragma once

#include "base/buffer.h"
#include "network/peer/protocol_peer.h"

struct cluster;

struct link_tls {
    /* The enum io_tls_mode of the cluster port. */
    uint8_t mode;
    /* What this node tells the others, and the reason if that is PEER_TLS_UNFIT. */
    enum peer_tls state;
    char trouble[PEER_TLS_TROUBLE_BYTES];
    /* A checksum of the reason why the certificates do not serve, or 0 if they do. */
    uint32_t flaw;
};

/* Gives the cluster port the mode that follows from the table above.  Call it once the meta file is
 * read, and after the options or the certificates have changed. */
void link_tls_apply(struct cluster *cluster);
/* Sets or clears `requires_tls`, and applies the result.  Call it a few times a second while the
 * node serves. */
void link_tls_step(struct cluster *cluster);
/* Dials again with TLS if a link has had to do without, because new certificates may work. */
void link_tls_retry(struct cluster *cluster);
/* These two functions set `requires_tls` for the first meta file of a member: of one that founds a
 * cluster, and of one that `seed` has admitted. */
void link_tls_on_founding(struct cluster *cluster);
void link_tls_on_welcome(struct cluster *cluster, const struct peer_hello *seed);
/* Returns true if certificates keep the cluster from its upgrade, and appends the remedies and the
 * reason to `advice`. */
bool link_tls_holds_upgrade(const struct cluster *cluster, struct buffer *advice);
