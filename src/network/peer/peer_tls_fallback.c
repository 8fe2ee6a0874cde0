/*
 * peer_tls_fallback.c — dials a member without TLS after TLS with it has failed, where that is
 * allowed.
 *
 * Two nodes may each have good certificates, and yet refuse each other's, as when their authorities
 * differ.  If nobody has asked for TLS between them, that must not cut them off.  The next link
 * after a plain one tries TLS again.
 *
 * Read next: control/membership/link_tls.h.
 */
#include "network/peer/peer_link.h"

#include <stdio.h>

/* A member that stops can break the handshakes of both links that are dialed to it. */
enum { FAILURES_MAX = MEMBER_DIALS + 1 };

/* Links to seeds, whose member is unknown, share one count. */
static uint8_t *failures_of(const struct peer_link *link)
{
    struct peers *peers = link->peers;
    uint32_t place =
        link->number != 0 ? node_index_find(&peers->index, link->number) : NODE_INDEX_NONE;
    return place != NODE_INDEX_NONE ? &peers->members[place].tls_failures : &peers->tls_failures;
}

void peers_allow_tls_fallback(struct peers *peers, bool is_allowed)
{
    peers->may_fall_back = is_allowed;
}

enum io_role fallback_role(const struct peer_link *link)
{
    bool is_plain = link->peers->may_fall_back && *failures_of(link) == FAILURES_MAX;
    return is_plain ? IO_ROLE_NONE : IO_ROLE_NODE;
}

void fallback_on_down(const struct peer_link *link)
{
    struct peers *peers = link->peers;
    if (!peers->may_fall_back || !link->is_outgoing) {
        return;
    }
    uint8_t *failures = failures_of(link);
    const struct peers_member *member = peers_member_find(peers, link->number);
    if (link->has_tls_failed) {
        *failures = *failures < FAILURES_MAX ? (uint8_t)(*failures + 1) : *failures;
        if (member != NULL && *failures == FAILURES_MAX) {
            (void)snprintf(peers->tls_failure, sizeof(peers->tls_failure),
                           "TLS with %.63s port %u fails: %.200s", member->at.host, member->at.port,
                           link->reason);
        }
    } else if ((link->channel == PEER_RAFT || member == NULL) &&
               (link->bytes_in > 0 || *failures == FAILURES_MAX)) {
        *failures = 0;
    }
}

const char *peers_tls_failure(const struct peers *peers)
{
    for (uint32_t i = 0; peers->may_fall_back && i < peers->members_count; i++) {
        if (peers->members[i].tls_failures == FAILURES_MAX) {
            return peers->tls_failure;
        }
    }
    return "";
}
