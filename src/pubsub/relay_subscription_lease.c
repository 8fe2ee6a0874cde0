/*
 * relay_subscription_lease.c — a lease that tells this node whether others may have confirmed a
 * subscription without it (relay.h).
 *
 * Other nodes do so only after this one has been unreachable for RELAY_LINKS_MS.  A node renews its
 * lease while it runs and hears from half of its linked nodes, so the lease expires before that.
 *
 * The others may also have published without it, and record that miss only in memory.  So after
 * such an absence, a restart of another node counts as a missed message, until this node again
 * receives from most members.
 */
#include "pubsub/relay_internal.h"

#include "io/io.h"
#include "meta/members.h"
#include "network/peer/peers.h"
#include "partition/shard.h"

enum {
    /* A node counts as heard if it has sent anything within this time, which covers three of a
     * link's pings. */
    HEARD_MS = 750,
    LEASE_MS = 1000,
    RENEW_MS = 100,
    /* After a pause, PUBLISH waits this long for closed links to be noticed, since a message for
     * such a link would disconnect its subscribers. */
    SETTLE_MS = 50,
    NS_PER_MS = 1000000,
};
static_assert(HEARD_MS + LEASE_MS < RELAY_LINKS_MS, "the lease ends before a node is given up");

static bool hears_half(const struct relay *relay)
{
    uint32_t heard = 1;
    uint32_t linked = 1;
    for (uint32_t i = 0; i < relay->members->count; i++) {
        uint64_t silent_ms = peers_silent_ms(relay->peers, relay->members->items[i].number);
        linked += silent_ms != UINT64_MAX;
        heard += silent_ms < HEARD_MS;
    }
    return 2 * heard >= linked;
}

static bool listens_to_most(struct relay *relay)
{
    uint32_t heard = 1;
    uint32_t expected = 1;
    for (uint32_t i = 0; i < relay->members->count; i++) {
        const struct member *member = &relay->members->items[i];
        const struct relay_node *node = relay_node_of(relay, member->number, /* may_add= */ false);
        if (node != NULL && member_serves(member)) {
            heard += node->from.is_open;
            expected++;
        }
    }
    return 2 * heard > expected;
}

static void lease_check(struct relay *relay, uint64_t now_ms)
{
    if (relay->lease.doubted_until_ms == 0) {
        /* At the first check the node may not know all subscriptions, because it was unreachable
         * before it started. */
        relay->lease.renewed_ms = now_ms;
        relay->lease.doubted_until_ms = now_ms + RELAY_LINKS_MS;
    } else if (now_ms >= relay->lease.renewed_ms + LEASE_MS) {
        relay->lease.ended_round = relay->round;
        /* While the keepalive thread kept the links alive, the node does not count as unreachable,
         * or back-to-back long commands would delay a PUBLISH for ever. */
        if (now_ms >= relay->lease.stood_in_ms + LEASE_MS) {
            relay->lease.was_absent |=
                now_ms >= relay->lease.renewed_ms + RELAY_LINKS_MS && relay_is_listening(relay);
            relay->lease.settled_ms = now_ms + SETTLE_MS;
            relay->lease.doubted_until_ms = now_ms + RELAY_LINKS_MS;
        }
    }
}

void relay_renew_lease(struct relay *relay)
{
    uint64_t now_ms = relay->shard->now_sampled_ns / NS_PER_MS;
    if (LIKELY(now_ms < relay->lease.looked_ms + RENEW_MS)) {
        return;
    }
    relay->lease.looked_ms = now_ms;
    lease_check(relay, now_ms);
    if (relay->state == RELAY_READY && hears_half(relay)) {
        relay->lease.renewed_ms = now_ms;
        /* For a while after this node was unreachable (until doubted_until_ms), a link may look
         * open although the other node has already closed it. */
        if (relay->lease.was_absent && now_ms >= relay->lease.doubted_until_ms) {
            relay->lease.was_absent = !listens_to_most(relay);
        }
    }
}

void relay_note_process(struct relay *relay, struct relay_node *node, uint64_t start)
{
    if (start != node->start && relay_is_listening(relay)) {
        lease_check(relay, io_clock_ns(relay->shard->io) / NS_PER_MS);
        if (relay->lease.was_absent) {
            relay_disconnect(relay, "a node has restarted while this one was out of reach");
        }
    }
    node->start = start;
}

void relay_note_keepalive(struct relay *relay)
{
    uint64_t now_ms = io_clock_ns(relay->shard->io) / NS_PER_MS;
    bool is_unbroken =
        now_ms < relay->lease.renewed_ms + LEASE_MS || now_ms < relay->lease.stood_in_ms + LEASE_MS;
    if (is_unbroken && now_ms < relay->lease.renewed_ms + RAFT_BUSY_MS_MAX) {
        relay->lease.stood_in_ms = now_ms;
    }
}

bool relay_is_in_doubt(const struct relay *relay)
{
    return relay->shard->now_sampled_ns / NS_PER_MS < relay->lease.doubted_until_ms;
}

bool relay_publish_waits(struct relay *relay)
{
    /* The event loop's cached time is not enough, because the process may have been paused since it
     * was read. */
    uint64_t now_ms = io_clock_ns(relay->shard->io) / NS_PER_MS;
    lease_check(relay, now_ms);
    return relay->state == RELAY_READY &&
           (relay->awaits_return || now_ms < relay->lease.settled_ms ||
            (members_are_many(relay->members) && now_ms < relay->lease.doubted_until_ms));
}
