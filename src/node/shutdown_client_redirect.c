/*
 * shutdown_client_redirect.c — see shutdown_client_redirect.h.
 */
#include "node/shutdown_client_redirect.h"

#include "base/hash.h"
#include "control/health/liveness.h"
#include "network/peer/peers.h"
#include "node/node.h"
#include "services/admin/admin.h"

#include <stdio.h>

enum {
    /* MOVING waits this long for a reply to precede, because a push ahead of a reply reaches the
     * client between two requests. */
    REPLY_WAIT_MS = 50,
    /* The time limit that MOVING announces with a new address.  redis-py and Lettuce dial that
     * address for this long. */
    ADDRESS_S = 15,
    /* The time limit that MOVING announces without a new address.  Clients reconnect after half of
     * it. */
    NO_ADDRESS_S = 2,
    ENDPOINT_BYTES = CONFIG_ENDPOINT_BYTES_MAX + sizeof(":65535"),
};

/* The other active members, to which clients can be redirected.  A suspected member is included,
 * since it is usually only busy. */
struct destinations {
    uint32_t count;
    const struct member *members[MEMBERS_MAX];
};

/* Collects the members to which clients can be redirected.  There are none if another member is
 * stopping too, since the majority may be about to go. */
static void destinations_find(const struct cluster *cluster, struct destinations *out)
{
    out->count = 0;
    for (uint32_t i = 0; i < cluster->members.count; i++) {
        const struct member *member = &cluster->members.items[i];
        if (strcmp(member->id, cluster->meta.node_id) == 0 ||
            !peers_is_there(cluster->peers, member->number) ||
            liveness_of(cluster, member->number) > NODE_SUSPECT) {
            continue;
        }
        if (hellos_is_stopping(cluster, member->number)) {
            out->count = 0;
            return;
        }
        if (member->state == MEMBER_ACTIVE) {
            out->members[out->count++] = member;
        }
    }
}

/* ── choosing the endpoint ───────────────────────────────────────────────────────────────────── */

static struct slice host_of(const char *address)
{
    const char *colon = strrchr(address, ':');
    return slice_make(address, colon != NULL ? (size_t)(colon - address) : strlen(address));
}

static bool is_loopback(const char *address)
{
    return strncmp(address, "127.", 4) == 0 || strncmp(address, "[::1]", 5) == 0 ||
           slice_equal(host_of(address), slice_from("localhost"));
}

/* Returns true if the client can probably reach other nodes at their announced addresses.  A TLS
 * client cannot, since it may expect other names in their certificates. */
static bool is_direct(const struct config *config, const struct conn *conn)
{
    const char *host = config_announce_host(config);
    return host != NULL && !conn_is_encrypted(conn) &&
           (config->announce_client_host[0] != '\0' ||
            slice_equal(host_of(conn_state(conn)->local_address), slice_from(host)) ||
            (config->host.count == 1 && strcmp(config->host.items[0], host) == 0));
}

/* Returns the member's plain or TLS client port, or 0 if it has none of that kind.  For a member
 * without a plain port, `member->port` is the TLS port. */
static uint32_t port_of(const struct node *node, const struct member *member, enum port_kind kind)
{
    uint32_t tls = cluster_ports(&node->cluster, member->number).tls;
    if (kind == PORT_TLS) {
        return tls;
    }
    return member->port != tls ? member->port : 0;
}

/* Chooses the node that a client is redirected to, in this zone if possible.  Rendezvous hashing of
 * the client's host spreads clients but keeps each pool together.  redis-py needs the same port,
 * and libraries cannot parse IPv6.  Returns false if no node fits. */
static bool peer_choose(const struct node *node, const struct destinations *others,
                        const struct conn *conn, uint32_t own_port, char out[ENDPOINT_BYTES])
{
    uint64_t best = 0;
    for (uint32_t i = 0; i < others->count; i++) {
        const struct member *member = others->members[i];
        uint32_t port = port_of(node, member, conn_state(conn)->port_kind);
        uint64_t rank = (uint64_t)(strcmp(member->zone, node->config->zone) == 0) << 63 |
                        hash_key(host_of(conn_state(conn)->address), member->number) >> 1 | 1;
        bool fits = admin_client_uses(conn_state(conn), "redis-py") ? port == own_port : port != 0;
        const char *host = member_client_host(member);
        fits &= member->client_host[0] != '\0' || node->config->announce_client_host[0] == '\0';
        if (fits && strchr(host, ':') == NULL && rank > best) {
            best = rank;
            (void)snprintf(out, ENDPOINT_BYTES, "%s:%u", host, port);
        }
    }
    return best != 0;
}

bool client_redirect_names_peers(const struct node *node)
{
    const char *option = node->config->moving_endpoint;
    return strcmp(option, "auto") == 0 || strcmp(option, "peer") == 0;
}

/* Writes the address to which MOVING redirects the client.  Returns false if there is no suitable
 * address. */
static bool endpoint_choose(const struct node *node, const struct destinations *others,
                            const struct conn *conn, char out[ENDPOINT_BYTES])
{
    const struct config *config = node->config;
    const char *option = config->moving_endpoint;
    uint32_t port = config_announce_port(
        config, conn_state(conn)->port_kind == PORT_TLS ? config->tls_port : node_port(node));
    bool is_auto = strcmp(option, "auto") == 0;
    if (client_redirect_names_peers(node)) {
        return (!is_auto || is_direct(config, conn)) && peer_choose(node, others, conn, port, out);
    }
    if (strchr(option, ':') != NULL) {
        (void)snprintf(out, ENDPOINT_BYTES, "%s", option);
    } else {
        (void)snprintf(out, ENDPOINT_BYTES, "%s:%u", option, port);
    }
    /* A client on the loopback interface may have come through a tunnel, such as kubectl's, and may
     * not reach another address. */
    return !is_loopback(conn_state(conn)->local_address) || is_loopback(option);
}

/* ── which clients are redirected ────────────────────────────────────────────────────────────── */

/* Returns true if the connection may be sent MOVING.  node-redis cannot reconnect after a move and
 * forgets a SELECT, and clients of the special ports find nodes by themselves. */
static bool may_move(const struct config *config, const struct conn_info *info)
{
    bool is_harmed = admin_client_uses(info, "node-redis") &&
                     (config->maint_notifications != MAINT_ALL || info->settings.database != 0);
    return info->protocol == PROTOCOL_RESP3 && !is_harmed && info->subscriber == NULL &&
           info->stream_command == NULL &&
           (info->port_kind == PORT_PLAIN || info->port_kind == PORT_TLS);
}

/* Returns true if the client's library reads its socket all the time.  Pools such as those of
 * redis-py, go-redis and Jedis read a push only ahead of a reply.  An unread push hides the closing
 * of their connection, so their next request fails, however much later it comes. */
static bool reads_when_idle(const struct conn_info *info)
{
    static const char *const libraries[] = { "node-redis", "ioredis", "Lettuce", "SE.Redis" };
    for (size_t i = 0; i < ARRAY_COUNT(libraries); i++) {
        if (admin_client_uses(info, libraries[i])) {
            return true;
        }
    }
    return false;
}

/* Clears the connection's mark that MOVING is due, since each turn of the loop decides that anew.
 * Returns true if a request was waiting for the push, and wakes it. */
static bool due_end(struct conn *conn)
{
    struct conn_info *info = conn_info(conn);
    bool listens = info->moving == CONN_MOVING_LISTENS;
    if (listens || info->moving == CONN_MOVING_DUE) {
        info->moving = CONN_MOVING_ASKED;
    }
    if (listens) {
        conn_wake(conn);
    }
    return listens;
}

/* Sends the MOVING push with `endpoint`, which may be empty.  Its sequence number is the time of
 * the stop, since clients ignore a number that they have seen. */
static void tell(const struct node *node, struct conn *conn, const char *endpoint)
{
    struct buffer push = { 0 };
    buffer_printf(&push, ">4\r\n$6\r\nMOVING\r\n:%llu\r\n", (unsigned long long)node->stop.wall_ms);
    if (endpoint[0] != '\0') {
        buffer_printf(&push, ":%d\r\n$%zu\r\n%s\r\n", ADDRESS_S, strlen(endpoint), endpoint);
    } else {
        buffer_printf(&push, ":%d\r\n_\r\n", NO_ADDRESS_S);
    }
    conn_push(conn, buffer_slice(&push));
    buffer_free(&push);
    conn_info(conn)->moving = CONN_MOVING_TOLD;
}

/* Makes a blocked command time out early, because a client moves only when it has all replies.
 * Returns false if the command stays blocked because it has no timeout: applications then expect no
 * null, and libraries other than node-redis repeat it after the close. */
static bool unblock(const struct conn_info *info, uint64_t waited_ms)
{
    if (!info->waiter->has_timeout && !admin_client_uses(info, "node-redis")) {
        return false;
    }
    if (info->wants_endpoint || waited_ms >= NO_ADDRESS_S * 1000 / 2) {
        (void)info->waiter->interrupt(info->waiter, CONN_TIMED_OUT);
    }
    return true;
}

/* Sends MOVING to one client when the time is right.  Returns true while the client is still
 * expected to leave. */
static bool client_step(const struct node *node, const struct destinations *others,
                        struct conn *conn, bool listens, uint64_t waited_ms)
{
    struct conn_info *info = conn_info(conn);
    if (info->moving == CONN_MOVING_TOLD) {
        return info->waiter == NULL || unblock(info, waited_ms);
    }
    char endpoint[ENDPOINT_BYTES] = "";
    if (info->moving != CONN_MOVING_ASKED || !may_move(node->config, info) ||
        (info->wants_endpoint && !endpoint_choose(node, others, conn, endpoint))) {
        return false;
    }
    if (info->transaction != NULL) {
        return true;
    }
    if (listens || info->owed > 0 || (waited_ms >= REPLY_WAIT_MS && reads_when_idle(info))) {
        tell(node, conn, endpoint);
    } else {
        info->moving = CONN_MOVING_DUE;
    }
    return true;
}

bool client_redirect_is_wanted(const struct node *node)
{
    struct conn *conn = server_next_conn(node->server, NULL);
    while (conn != NULL && conn_info(conn)->moving != CONN_MOVING_ASKED) {
        conn = server_next_conn(node->server, conn);
    }
    return conn != NULL && node->config->maint_notifications != MAINT_NO && !node->cluster.has_left;
}

bool client_redirect_step(struct node *node, uint64_t waited_ms)
{
    struct destinations others;
    destinations_find(&node->cluster, &others);
    bool goes_on = others.count > 0 && waited_ms < node->config->moving_wait_ms &&
                   !readiness_is_cut_off(&node->cluster);
    bool waits = false;
    struct conn *conn = server_next_conn(node->server, NULL);
    for (; conn != NULL; conn = server_next_conn(node->server, conn)) {
        bool listens = due_end(conn);
        waits |= goes_on && client_step(node, &others, conn, listens, waited_ms);
    }
    return waits;
}
