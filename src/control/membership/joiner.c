/*
 * joiner.c — see joiner.h.  Order: states, asking to join, the event loop of a joining node.
 */
#include "control/membership/joiner.h"

#include "base/assert.h"
#include "base/endian.h"
#include "base/features.h"
#include "base/mem.h"
#include "config/config.h"
#include "control/cluster.h"
#include "control/membership/identity.h"
#include "io/io.h"
#include "io/log.h"
#include "meta/user_list.h"
#include "network/peer/peers.h"

#include <stdio.h>

enum {
    NS_PER_MS = 1000000,
    ASK_EVERY_MS = 1000,
    /* The timeout for the answer to a join request, including the time to connect. */
    ANSWER_WAIT_MS = 6000,
    REDIRECTS_MAX = 4,
};

enum joiner_state { JOINER_RESTING, JOINER_ASKING, JOINER_WELCOMED };

struct joiner {
    enum joiner_state state;
    /* The link to the node that is being asked, or 0 unless the state is JOINER_ASKING. */
    uint64_t link;
    char host[CONFIG_HOST_BYTES_MAX];
    uint16_t port;
    /* The index of the next node to ask, counting the known members first and then the seeds. */
    uint32_t seed;
    /* The number of redirects that were followed since a seed was last dialed. */
    uint32_t redirects;
    /* The time at which the back-off, or the wait for an answer, ends. */
    uint64_t due_ns;
    /* The last logged reason why the node is still waiting to join. */
    char reason[JOIN_REASON_BYTES];
    bool has_warned;
    struct join_welcome welcome;
    /* The buffer that `welcome.users` points into. */
    struct buffer users;
};

/* ── states ──────────────────────────────────────────────────────────────────────────────────── */

struct joiner *joiner_new(void)
{
    return mem_zalloc(sizeof(struct joiner));
}

void joiner_free(struct joiner *joiner)
{
    buffer_free(&joiner->users);
    mem_free(joiner);
}

static void joiner_move(struct joiner *joiner, enum joiner_state state, uint64_t link)
{
    static const uint32_t successors[] = {
        [JOINER_RESTING] = 1 << JOINER_ASKING,
        [JOINER_ASKING] = 1 << JOINER_RESTING | 1 << JOINER_WELCOMED,
        [JOINER_WELCOMED] = 0,
    };
    ASSERT((successors[joiner->state] >> state & 1) != 0);
    ASSERT((link != 0) == (state == JOINER_ASKING));
    joiner->state = state;
    joiner->link = link;
}

static void hang_up(struct cluster *cluster, enum joiner_state state)
{
    peers_close(cluster->peers, cluster->joiner->link);
    joiner_move(cluster->joiner, state, /* link= */ 0);
}

/* ── asking ──────────────────────────────────────────────────────────────────────────────────── */

/* Logs why the node is still waiting to join, once for each reason.  Nodes that start together wait
 * for each other, so it is a warning only after five seconds. */
static void waits(struct cluster *cluster, const char *reason)
{
    struct joiner *joiner = cluster->joiner;
    char text[JOIN_REASON_BYTES];
    (void)snprintf(text, sizeof(text), "%s port %u: %.200s", joiner->host, joiner->port, reason);
    const uint64_t grace_ns = UINT64_C(5000000000);
    bool is_late = io_clock_ns(cluster->io) - cluster->started_ns > grace_ns;
    if (strcmp(text, joiner->reason) != 0 || is_late != joiner->has_warned) {
        memcpy(joiner->reason, text, sizeof(text));
        joiner->has_warned = is_late;
        log_event(cluster->log, is_late ? LOG_WARN : LOG_INFO, "join_waits",
                  LOG_STR("reason", text));
        char state[JOIN_REASON_BYTES + 64];
        /* Only the first line is used, because the text may come from another node. */
        (void)snprintf(state, sizeof(state), "STATUS=joining a cluster: %.*s",
                       (int)strcspn(text, "\n"), text);
        (void)io_notify(cluster->io, state);
    }
}

/* Selects the known member with index `at`, not counting this node, as the next to ask.  Returns
 * false if there are too few members. */
static bool member_choose(const struct cluster *cluster, uint32_t at)
{
    for (uint32_t i = 0; i < cluster->members.count; i++) {
        const struct member *member = &cluster->members.items[i];
        if (member->number != members_number(cluster->meta.node_id) && at-- == 0) {
            memcpy(cluster->joiner->host, member->host, sizeof(member->host));
            cluster->joiner->port = member->cluster_port;
            return true;
        }
    }
    return false;
}

/* Selects the configured seed with index `at` as the next node to ask.  Returns false if there are
 * too few seeds. */
static bool listed_choose(const struct cluster *cluster, uint32_t at)
{
    struct slice rest = slice_from(cluster->config->seed);
    for (uint32_t i = 0; i <= at; i++) {
        if (!config_seed_next(&rest, cluster->joiner->host, &cluster->joiner->port)) {
            return false;
        }
    }
    return true;
}

/* Selects the next node to ask, cycling through the known members and then the seeds. */
static void seed_choose(const struct cluster *cluster)
{
    struct joiner *joiner = cluster->joiner;
    uint32_t members = cluster->members.count > 0 ? cluster->members.count - 1 : 0;
    bool is_found = joiner->seed < members ? member_choose(cluster, joiner->seed)
                                           : listed_choose(cluster, joiner->seed - members);
    if (!is_found) {
        joiner->seed = 0;
        is_found = members > 0 ? member_choose(cluster, 0) : listed_choose(cluster, 0);
        /* A node without known members joins only because it has a seed. */
        ASSERT(is_found || members > 0);
    }
    joiner->seed++;
    joiner->redirects = 0;
}

static void dial(struct cluster *cluster, uint64_t now_ns)
{
    struct joiner *joiner = cluster->joiner;
    uint64_t link =
        peers_dial(cluster->peers, joiner->host, joiner->port, PEER_JOIN, /* number= */ 0);
    if (link != 0) {
        joiner_move(joiner, JOINER_ASKING, link);
    }
    uint32_t wait_ms = link != 0 ? ANSWER_WAIT_MS : ASK_EVERY_MS;
    joiner->due_ns = now_ns + (uint64_t)wait_ms * NS_PER_MS;
}

void joiner_step(struct cluster *cluster, uint64_t now_ns)
{
    struct joiner *joiner = cluster->joiner;
    if (joiner->state == JOINER_WELCOMED || now_ns < joiner->due_ns) {
        return;
    }
    if (joiner->state == JOINER_ASKING) {
        waits(cluster, "no answer in time");
        hang_up(cluster, JOINER_RESTING);
    }
    seed_choose(cluster);
    dial(cluster, now_ns);
}

static void try_again_later(struct cluster *cluster)
{
    struct joiner *joiner = cluster->joiner;
    ASSERT(joiner->state != JOINER_ASKING);
    joiner->due_ns = io_clock_ns(cluster->io) + (uint64_t)ASK_EVERY_MS * NS_PER_MS;
}

static void ask_send(struct cluster *cluster, const struct peer_hello *seed)
{
    const struct config *config = cluster->config;
    struct families families = { 0 };
    const char *fault = families_parse(slice_from(config->together), &families);
    ASSERT(fault == NULL);
    if (families.count > 0 && seed->cluster_version != 0 &&
        !feature_is_on(seed->cluster_version, FEATURE_FAMILIES)) {
        waits(cluster, "--together differs: the cluster was founded without it");
        hang_up(cluster, JOINER_RESTING);
        try_again_later(cluster);
        return;
    }
    bool is_asked = config->source[CONFIG_ID_partitions] != SOURCE_DEFAULT;
    struct join_question question = {
        .partitions = is_asked ? config->partitions : 0,
        .together = slice_from(families.text),
        .password = slice_from(config->requirepass),
    };
    struct buffer body = { 0 };
    cluster_self(cluster, &question.member);
    join_ask_encode(&question, &body);
    (void)peers_frame_send(cluster->peers, cluster->joiner->link, PEER_FRAME_JOIN_ASK,
                           buffer_slice(&body));
    buffer_free(&body);
}

static void follow(struct cluster *cluster, struct slice body)
{
    struct joiner *joiner = cluster->joiner;
    hang_up(cluster, JOINER_RESTING);
    if (body.size < 3 || body.size - 2 >= sizeof(joiner->host) ||
        joiner->redirects++ >= REDIRECTS_MAX) {
        waits(cluster, "too many redirects, or a malformed one");
        try_again_later(cluster);
        return;
    }
    joiner->port = load_u16(body.data);
    memcpy(joiner->host, body.data + 2, body.size - 2);
    joiner->host[body.size - 2] = '\0';
    dial(cluster, io_clock_ns(cluster->io));
}

/* Decodes and checks a WELCOME frame.  Returns false if the node has to ask to join again. */
static bool welcome_take(struct cluster *cluster, struct slice body)
{
    struct joiner *joiner = cluster->joiner;
    struct member self;
    cluster_self(cluster, &self);
    bool is_read = join_welcome_decode(body, &joiner->welcome);
    user_list_replace(&joiner->users, is_read ? joiner->welcome.users : slice_from(""));
    joiner->welcome.users = buffer_slice(&joiner->users);
    const struct member *listed =
        is_read ? members_find(&joiner->welcome.members, self.number) : NULL;
    const struct peer_hello *hello = peers_hello(cluster->peers, joiner->link);
    joiner->welcome.cluster_version = hello != NULL ? (uint8_t)hello->cluster_version : 0;
    if (listed == NULL || listed->incarnation != self.incarnation ||
        joiner->welcome.cluster_version < VERSION_OLDEST ||
        (joiner->welcome.families.count > 0 &&
         !feature_is_on(joiner->welcome.cluster_version, FEATURE_FAMILIES))) {
        waits(cluster, "malformed reply to the join request; check the versions of both nodes");
        return false;
    }
    link_tls_on_welcome(cluster, hello);
    return !cluster->meta.is_outside || cluster_admitted(cluster, &joiner->welcome) >= 0;
}

static void joiner_on_frame(struct cluster *cluster, const struct peer_event *event)
{
    bool is_welcomed = false;
    char text[JOIN_REASON_BYTES];
    (void)snprintf(text, sizeof(text), "%.*s", event->body.size < 200 ? (int)event->body.size : 200,
                   event->body.data);
    switch (event->frame_kind) {
    case PEER_FRAME_JOIN_WELCOME:
        is_welcomed = welcome_take(cluster, event->body);
        break;
    case PEER_FRAME_JOIN_REDIRECT:
        follow(cluster, event->body);
        return;
    case PEER_FRAME_JOIN_LATER:
    case PEER_FRAME_JOIN_REFUSED:
        waits(cluster, text);
        break;
    case PEER_FRAME_JOIN_TAKEN:
        cluster_give_way(cluster, text);
        break;
    default:
        waits(cluster, "unexpected reply to the join request; check the versions of both nodes");
        break;
    }
    hang_up(cluster, is_welcomed ? JOINER_WELCOMED : JOINER_RESTING);
    try_again_later(cluster);
}

void joiner_on_event(struct cluster *cluster, const struct peer_event *event)
{
    struct joiner *joiner = cluster->joiner;
    if (joiner->state != JOINER_ASKING || event->link != joiner->link) {
        /* The event belongs to a link that was already abandoned. */
        return;
    }
    switch (event->kind) {
    case PEER_EVENT_UP:
        ask_send(cluster, event->hello);
        break;
    case PEER_EVENT_FRAME:
        joiner_on_frame(cluster, event);
        break;
    case PEER_EVENT_DOWN:
        /* A client port mistakes the cluster handshake for a request of the JSON protocol, and
         * answers with this error. */
        waits(cluster, strstr(event->reason, "\"CLIENT\" or \"CLUSTER\"") != NULL
                           ? "this is a client port; --seed needs the node's cluster port"
                           : event->reason);
        joiner_move(joiner, JOINER_RESTING, /* link= */ 0);
        try_again_later(cluster);
        break;
    }
}

/* ── the event loop of a joining node ────────────────────────────────────────────────────────── */

static void drain(struct cluster *cluster)
{
    struct peer_event event;
    while (peers_next(cluster->peers, &event)) {
        if (event.channel == PEER_JOIN && event.is_outgoing) {
            joiner_on_event(cluster, &event);
        } else if (event.channel == PEER_JOIN && event.kind == PEER_EVENT_FRAME) {
            /* Another node asks to join through this node, which is not a member yet either. */
            (void)peers_frame_send(cluster->peers, event.link, PEER_FRAME_JOIN_LATER,
                                   slice_from("this node is joining itself"));
            peers_close_after_flush(cluster->peers, event.link);
        }
    }
}

void joiner_on_io_event(struct cluster *cluster, const struct io_event *event)
{
    if (event->kind != IO_EVENT_WAKE && peers_owns(cluster->peers, event)) {
        peers_on_event(cluster->peers, event);
        drain(cluster);
    }
}

int joiner_run_once(struct cluster *cluster)
{
    struct joiner *joiner = cluster->joiner;
    const char *text = "";
    if (cluster->is_stopping) {
        return 0;
    }
    if (peers_verdict(cluster->peers, &text) == PEER_VERDICT_TWIN) {
        cluster_give_way(cluster, text);
    }
    uint64_t now_ns = io_clock_ns(cluster->io);
    joiner_step(cluster, now_ns);
    peers_tick(cluster->peers, now_ns);
    drain(cluster);
    peers_flush(cluster->peers);
    uint64_t deadline_ns = peers_deadline_ns(cluster->peers);
    deadline_ns = joiner->due_ns < deadline_ns ? joiner->due_ns : deadline_ns;
    bool has_work = joiner->state == JOINER_WELCOMED || peers_has_work(cluster->peers);
    io_wait(cluster->io, has_work ? 0 : deadline_ns);
    return 1;
}

const struct join_welcome *joiner_welcome(const struct joiner *joiner)
{
    return joiner->state == JOINER_WELCOMED ? &joiner->welcome : NULL;
}
