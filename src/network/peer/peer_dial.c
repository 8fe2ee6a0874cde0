/*
 * peer_dial.c — opens and maintains this node's outgoing links to other nodes.  The sections cover
 * single links, the links to members, and tracking which links are needed.
 *
 * Read next: peers.h.
 */
#include "network/peer/peer_link.h"

#include "base/assert.h"
#include "io/io_chaos.h"

#include <errno.h>
#include <stdio.h>

/* The interval at which a connect is retried while the DNS lookup of its host is pending. */
enum { NAME_LOOK_MS = 10 };

static const uint64_t NS_PER_MS = 1000000;

/* ── one link ────────────────────────────────────────────────────────────────────────────────── */

static uint32_t outgoing_count(const struct peers *peers)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < peers->places_used; i++) {
        const struct peer_link *link = peers->links[i];
        count += link != NULL && link->is_outgoing &&
                 (link->channel == PEER_BULK || link->channel == PEER_JOIN);
    }
    return count;
}

void link_connect_failed(struct peer_link *link, int64_t result)
{
    link->found_no_listener = result == -ECONNREFUSED;
    link_down(link, link_error_text(link, result));
}

void link_connect(struct peer_link *link, const char *host, uint16_t port)
{
    struct peers *peers = link->peers;
    struct io_socket *socket = NULL;
    int status = io_connect(peers->io, host, port, &peers->links[link->place], &socket);
    link->connect_ns = 0;
    if (status == -EAGAIN) {
        /* The DNS lookup of the host is still running, so the connect is retried shortly. */
        (void)snprintf(link->host, sizeof(link->host), "%s", host);
        link->port = port;
        link->connect_ns = peers->now_ns + NAME_LOOK_MS * NS_PER_MS;
        peers_wake_at(peers, link->connect_ns);
        return;
    }
    if (status < 0) {
        link_connect_failed(link, status);
        return;
    }
    link->socket = socket;
    io_socket_role(peers->io, socket, fallback_role(link));
    if (link->number != 0) {
        (void)io_toward(peers->io, socket, &peers->links[link->place], link->number);
    }
}

struct peer_link *link_dial_new(struct peers *peers, enum peer_channel channel, uint64_t number)
{
    struct peer_link *link = link_new(peers, LINK_CONNECTING);
    if (link != NULL) {
        link->is_outgoing = true;
        link->channel = channel;
        link->number = number;
    }
    return link;
}

uint64_t peers_dial(struct peers *peers, const char *host, uint16_t port, enum peer_channel channel,
                    uint64_t number)
{
    ASSERT(channel < PEER_RELAY);
    peers_now_update(peers);
    bool has_room = outgoing_count(peers) < PEER_DIALED_MAX;
    struct peer_link *link = has_room ? link_dial_new(peers, channel, number) : NULL;
    if (link == NULL) {
        return 0;
    }
    link->is_down_owed = true;
    path_connect(link, host, port);
    return link->id;
}

/* ── links to members ────────────────────────────────────────────────────────────────────────── */

static struct peer_dial *dial_find(struct peers *peers, uint64_t number, enum peer_channel channel)
{
    uint32_t place = node_index_find(&peers->index, number);
    return place != NODE_INDEX_NONE && channel <= PEER_CLIENT
               ? &peers->members[place].dials[channel]
               : NULL;
}

static bool is_needed(const struct peers *peers, const struct peer_dial *dial)
{
    return !peers->are_many || dial->needed_ns != 0;
}

static uint64_t idle_end_ns(const struct peers *peers)
{
    return peers->now_ns + PEER_IDLE_MS * NS_PER_MS;
}

void peers_dials_follow(struct peers *peers, bool are_many)
{
    peers->needed = (struct node_set){ 0 };
    for (uint32_t i = 0; i < peers->members_count * MEMBER_DIALS; i++) {
        struct peers_member *member = &peers->members[i / MEMBER_DIALS];
        struct peer_dial *dial = &member->dials[i % MEMBER_DIALS];
        if (are_many && !peers->are_many) {
            dial->needed_ns = dial->link != NULL ? idle_end_ns(peers) : 0;
            dial->heard_ns = dial->link != NULL ? dial->heard_ns : 0;
            if (dial->link == NULL) {
                /* The last error is dropped, since the member is no longer dialled and no success
                 * would ever clear it. */
                dial->trouble[0] = '\0';
            }
        }
        if (member->at.number != peers->options.self.number &&
            (!are_many || dial->needed_ns != 0)) {
            node_set_add(&peers->needed, i / MEMBER_DIALS);
        }
    }
    peers->are_many = are_many;
}

static void dial_end(struct peer_dial *dial)
{
    struct peer_link *link = dial->link;
    *dial = (struct peer_dial){ .link = NULL };
    if (link != NULL) {
        link_down(link, PEER_REASON_IDLE);
    }
}

static void dial_tick(struct peers *peers, struct peers_member *member, enum peer_channel channel)
{
    struct peer_dial *dial = &member->dials[channel];
    if (peers->are_many && dial->needed_ns != 0 && peers->now_ns >= dial->needed_ns) {
        dial_end(dial);
    }
    if (!is_needed(peers, dial) || dial->link != NULL || dial->due_ns > peers->now_ns) {
        return;
    }
    dial->link = link_dial_new(peers, channel, member->at.number);
    if (dial->link == NULL) {
        /* No link slot is free, which happens only while very many link-down events await
         * delivery. */
        dial->due_ns = peers->now_ns + peers->options.redial_max_ms * NS_PER_MS;
        return;
    }
    dial->heard_ns = dial->heard_ns != 0 ? dial->heard_ns : peers->now_ns;
    path_connect(dial->link, member->at.host, member->at.port);
}

void peers_dials_tick(struct peers *peers)
{
    if (peers->options.self.cluster[0] == '\0') {
        return;
    }
    NODE_SET_EACH (place, &peers->needed) {
        struct peers_member *member = &peers->members[place];
        path_tick(peers, member);
        dial_tick(peers, member, PEER_RAFT);
        dial_tick(peers, member, PEER_CLIENT);
        if (!is_needed(peers, &member->dials[PEER_RAFT]) &&
            !is_needed(peers, &member->dials[PEER_CLIENT])) {
            node_set_remove(&peers->needed, place);
            path_forget(peers, member);
        }
    }
}

/* Schedules the event loop's wake-up for the next redial.  Closing idle links needs no timer,
 * because an open link wakes the loop every second. */
void peers_dials_wake(struct peers *peers)
{
    if (peers->options.self.cluster[0] == '\0') {
        return;
    }
    NODE_SET_EACH (place, &peers->needed) {
        path_wake(peers, &peers->members[place]);
        for (uint32_t channel = 0; channel < MEMBER_DIALS; channel++) {
            const struct peer_dial *dial = &peers->members[place].dials[channel];
            if (dial->link == NULL && is_needed(peers, dial)) {
                peers_wake_at(peers, dial->due_ns > peers->now_ns ? dial->due_ns : peers->now_ns);
            }
        }
    }
}

void peers_note_down(struct peer_link *link)
{
    struct peers *peers = link->peers;
    struct peer_dial *dial = dial_find(peers, link->number, link->channel);
    if (dial == NULL || dial->link != link) {
        return;
    }
    uint32_t min_ms = peers->options.redial_min_ms;
    uint32_t max_ms = peers->options.redial_max_ms;
    bool was_good = link->up_ns != 0 && peers->now_ns - link->up_ns > max_ms * NS_PER_MS;
    bool is_eager =
        peers->options.is_on_loopback && link->found_no_listener && link->channel == PEER_RAFT;
    uint32_t backoff_ms =
        was_good || is_eager || dial->backoff_ms == 0 ? 2 * min_ms : dial->backoff_ms;
    uint64_t half_ns = backoff_ms * NS_PER_MS / 2;
    dial->link = NULL;
    dial->due_ns = peers->now_ns + half_ns + prng_below(&peers->prng, half_ns + 1);
    dial->backoff_ms = 2 * backoff_ms < max_ms ? 2 * backoff_ms : max_ms;
    memcpy(dial->trouble, link->reason, sizeof(dial->trouble));
    peers_wake_at(peers, dial->due_ns);
    path_on_down(link, dial);
}

void peers_hasten(struct peers *peers, uint64_t number, enum peer_channel channel)
{
    if (channel == PEER_RAFT) {
        (void)peers_link(peers, number, PEER_RAFT);
    }
    for (unsigned i = 0; i < MEMBER_DIALS; i++) {
        struct peer_dial *dial = dial_find(peers, number, (enum peer_channel)i);
        if (dial != NULL && dial->link == NULL) {
            dial->due_ns = peers->now_ns;
            peers_wake_at(peers, peers->now_ns);
        }
    }
}

/* ── which links are needed ──────────────────────────────────────────────────────────────────── */

static uint64_t id_if_up(const struct peer_dial *dial)
{
    const struct peer_link *link = dial->link;
    return link != NULL && link->state == LINK_UP && link->is_announced ? link->id : 0;
}

uint64_t peers_link(struct peers *peers, uint64_t number, enum peer_channel channel)
{
    struct peer_dial *dial = dial_find(peers, number, channel);
    if (dial == NULL || number == peers->options.self.number) {
        return 0;
    }
    if (!is_needed(peers, dial)) {
        node_set_add(&peers->needed, node_index_find(&peers->index, number));
        peers_wake_at(peers, peers->now_ns);
    }
    dial->needed_ns = idle_end_ns(peers);
    return id_if_up(dial);
}

uint64_t peers_linked(const struct peers *peers, uint64_t number, enum peer_channel channel)
{
    const struct peers_member *member = peers_member_find(peers, number);
    return member != NULL && channel <= PEER_CLIENT ? id_if_up(&member->dials[channel]) : 0;
}

uint64_t peers_needed_next(const struct peers *peers, uint32_t *at)
{
    for (; (*at = node_set_next(&peers->needed, *at)) != NODE_SET_END;) {
        const struct peers_member *member = &peers->members[(*at)++];
        if (is_needed(peers, &member->dials[PEER_RAFT])) {
            return member->at.number;
        }
    }
    return 0;
}

bool peers_is_dialing(const struct peers *peers, uint64_t number, enum peer_channel channel)
{
    const struct peers_member *member = peers_member_find(peers, number);
    return peers->are_many && member != NULL && member->is_alive &&
           id_if_up(&member->dials[channel]) == 0 && member->dials[channel].trouble[0] == '\0';
}

bool peers_is_there(const struct peers *peers, uint64_t number)
{
    const struct peers_member *member = peers_member_find(peers, number);
    return member != NULL &&
           (id_if_up(&member->dials[PEER_RAFT]) != 0 || (peers->are_many && member->is_alive));
}

void peers_set_alive(struct peers *peers, uint64_t number, bool is_alive)
{
    uint32_t place = node_index_find(&peers->index, number);
    if (place != NODE_INDEX_NONE) {
        peers->members[place].is_alive = is_alive;
        peers->members[place].is_doubted = !is_alive;
    }
}

bool peers_is_doubted(const struct peers *peers, uint64_t number)
{
    const struct peers_member *member = peers_member_find(peers, number);
    return member != NULL && member->is_doubted;
}

uint64_t peers_silent_ms(const struct peers *peers, uint64_t number)
{
    const struct peers_member *member = peers_member_find(peers, number);
    if (member == NULL || id_if_up(&member->dials[PEER_RAFT]) == 0) {
        return UINT64_MAX;
    }
    return (peers->now_ns - member->dials[PEER_RAFT].link->heard_ns) / NS_PER_MS;
}
