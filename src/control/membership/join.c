/*
 * join.c — see join.h.  Order: the frames' bytes, taking newcomers in, asking.
 *
 *   ASK       u8 format (1), u32 partitions, u16 size and the password, a MEMBER_ADD (members.h)
 *   WELCOME   u8 format (1), 16 bytes cluster id, u64 hash seed, u32 partitions, the list of
 *             members with the users (user_list.h)
 *   REDIRECT  u16 cluster port, the host
 *   LATER, REFUSED, TAKEN   why, for people
 *
 * ASK and WELCOME have format 2 if they name families.  Then a u16 size and the text of the rules
 * follow the partitions.
 */
#include "control/membership/join.h"

#include "base/assert.h"
#include "base/endian.h"
#include "base/features.h"
#include "base/mem.h"
#include "base/wire.h"
#include "config/config.h"
#include "control/cluster.h"
#include "control/loop/coordinator.h"
#include "io/io.h"
#include "io/log.h"
#include "meta/user_list.h"
#include "network/peer/peers.h"
#include "partition/shard.h"
#include "replication/consensus.h"
#include "replication/replica.h"
#include "request/front/front.h"

#include <stdio.h>

enum {
    JOIN_FORMAT = 1,
    JOIN_FORMAT_WITH_FAMILIES = 2,
    ASK_HEADER_BYTES = 1 + 4,
    WELCOME_HEADER_BYTES = 1 + 16 + 8 + 4,
    REASON_BYTES_MAX = 384,
    NS_PER_MS = 1000000,
    ASK_EVERY_MS = 1000,     /* a newcomer that was not welcomed asks the next seed */
    ANSWER_WAIT_MS = 6000,   /* a newcomer waits so long for an answer, connection included */
    PROPOSED_WAIT_MS = 4000, /* the one who is asked waits so long for the meta group */
    PAUSE_MS = 1000,         /* no writes begin for at most that long while a lone node founds */
    CLAIM_MS = 90000,        /* who still waits has asked every member again by then */
    REDIRECTS_MAX = 4,       /* in a row */
};

/* A newcomer that waits for an answer. */
struct join_ask {
    uint64_t link;
    struct member member;
    uint64_t since_ns; /* of io_clock_ns */
    uint64_t until_ms;
    uint64_t proposed_term; /* of the meta group; 0: not proposed yet */
};

/* Somebody who has asked for the place of a member. */
struct join_claim {
    uint64_t number, incarnation;
    bool is_copy; /* it knows the cluster; else its disk is empty */
    uint64_t until_ms;
};

struct join {
    /* taking in */
    struct join_claim claims[MEMBERS_MAX]; /* by place in the list */
    struct join_ask asks[PEER_JOINS_MAX];
    uint32_t asks_count;
    bool is_pausing; /* the pause of clients' writes is ours */

    /* asking */
    uint64_t link; /* 0: none */
    char host[CONFIG_HOST_BYTES_MAX];
    uint16_t port;
    uint32_t seed;      /* the next one, counted from the list's beginning */
    uint32_t redirects; /* followed since the last seed */
    uint64_t due_ns;    /* gives up on the link, or asks again */
    bool is_welcomed;
    char reason[REASON_BYTES_MAX]; /* why it still waits, as last logged */
    bool has_warned;
    struct join_welcome welcome;
    struct buffer users; /* the welcome's */
};

struct join *join_new(void)
{
    return mem_zalloc(sizeof(struct join));
}

void join_free(struct join *join)
{
    if (join != NULL) {
        buffer_free(&join->users);
    }
    mem_free(join);
}

/* ── bytes ───────────────────────────────────────────────────────────────────────────────────── */

static void text_write(struct slice text, struct buffer *out)
{
    char size[2];
    ASSERT(text.size <= UINT16_MAX);
    store_u16(size, (uint16_t)text.size);
    buffer_append(out, size, sizeof(size));
    buffer_append_slice(out, text);
}

static struct slice text_read(struct wire *wire)
{
    return wire_bytes(wire, wire_fixed(wire, 2));
}

/* Fills in the format, which is the header's first byte. */
static void header_write(char *header, size_t size, struct slice families, struct buffer *out)
{
    header[0] = families.size > 0 ? JOIN_FORMAT_WITH_FAMILIES : JOIN_FORMAT;
    buffer_append(out, header, size);
    if (families.size > 0) {
        text_write(families, out);
    }
}

static bool header_skip(struct wire *wire, size_t size, struct slice *out_families)
{
    uint64_t format = wire_fixed(wire, 1);
    (void)wire_bytes(wire, size - 1);
    *out_families = format == JOIN_FORMAT_WITH_FAMILIES ? text_read(wire) : slice_from("");
    return !wire->has_failed && (format == JOIN_FORMAT || out_families->size > 0);
}

void join_ask_encode(const struct join_question *question, struct buffer *out)
{
    char header[ASK_HEADER_BYTES];
    store_u32(header + 1, question->partitions);
    header_write(header, sizeof(header), question->together, out);
    text_write(question->password, out);
    members_change_encode(MEMBER_ADD, &question->member, out);
}

bool join_ask_decode(struct slice body, struct join_question *out_question)
{
    struct wire wire = wire_of(body);
    if (!header_skip(&wire, ASK_HEADER_BYTES, &out_question->together)) {
        return false;
    }
    enum member_change change;
    out_question->partitions = load_u32(body.data + 1);
    out_question->password = text_read(&wire);
    return !wire.has_failed && members_change_decode(wire.left, &change, &out_question->member) &&
           change == MEMBER_ADD;
}

void join_welcome_encode(const struct join_welcome *welcome, struct buffer *out)
{
    char header[WELCOME_HEADER_BYTES];
    memcpy(header + 1, welcome->cluster_id, 16);
    store_u64(header + 17, welcome->hash_seed);
    store_u32(header + 25, welcome->partitions);
    header_write(header, sizeof(header), slice_from(welcome->families.text), out);
    meta_state_encode(&welcome->members, welcome->users, out);
}

bool join_welcome_decode(struct slice body, struct join_welcome *out_welcome)
{
    static const uint8_t none[16];
    struct wire wire = wire_of(body);
    struct slice families;
    if (!header_skip(&wire, WELCOME_HEADER_BYTES, &families) ||
        families_parse(families, &out_welcome->families) != NULL) {
        return false;
    }
    memcpy(out_welcome->cluster_id, body.data + 1, 16);
    out_welcome->hash_seed = load_u64(body.data + 17);
    out_welcome->partitions = load_u32(body.data + 25);
    uint32_t partitions = out_welcome->partitions;
    bool is_count = partitions >= PARTITIONS_MIN && partitions <= PARTITIONS_MAX &&
                    (partitions & (partitions - 1)) == 0;
    return is_count && memcmp(out_welcome->cluster_id, none, sizeof(none)) != 0 &&
           meta_state_decode(wire.left, &out_welcome->members, &out_welcome->users);
}

/* ── taking in ───────────────────────────────────────────────────────────────────────────────── */

static void ask_take(struct cluster *cluster, uint64_t link, struct slice body);
static bool ask_step(struct cluster *cluster, struct join_ask *ask);
static bool ask_found(struct cluster *cluster, const struct join_ask *ask);
static void joiner_step(struct cluster *cluster, uint64_t now_ns);
static void joiner_on_event(struct cluster *cluster, const struct peer_event *event);

/* The last word on this link. */
static void answer_text(struct cluster *cluster, uint64_t link, uint8_t kind, const char *text)
{
    (void)peers_frame_send(cluster->peers, link, kind, slice_from(text));
    peers_close_after_flush(cluster->peers, link);
}

static bool refuse(struct cluster *cluster, const struct join_ask *ask, const char *text)
{
    log_event(cluster->log, LOG_WARN, "join_refused", LOG_SELDOM, LOG_STR("node", ask->member.id),
              LOG_STR("reason", text));
    answer_text(cluster, ask->link, PEER_FRAME_JOIN_REFUSED, text);
    return true;
}

static bool later(struct cluster *cluster, const struct join_ask *ask, const char *text)
{
    answer_text(cluster, ask->link, PEER_FRAME_JOIN_LATER, text);
    return true;
}

static void ask_remove(struct join *join, uint32_t at)
{
    join->asks[at] = join->asks[--join->asks_count];
}

/* The cluster's, or the one that it is being changed to or from. */
static bool password_is_good(const struct config *config, struct slice password)
{
    bool has_second = config->requirepass_also[0] != '\0';
    return slice_equal(password, slice_from(config->requirepass)) ||
           (has_second && slice_equal(password, slice_from(config->requirepass_also)));
}

void join_on_peer_event(struct cluster *cluster, const struct peer_event *event)
{
    struct join *join = cluster->join;
    if (event->is_outgoing) {
        joiner_on_event(cluster, event);
        return;
    }
    switch (event->kind) {
    case PEER_EVENT_UP:
        break;
    case PEER_EVENT_DOWN:
        for (uint32_t i = join->asks_count; i-- > 0;) {
            if (join->asks[i].link == event->link) {
                ask_remove(join, i);
            }
        }
        break;
    case PEER_EVENT_FRAME:
        if (event->frame_kind == PEER_FRAME_JOIN_ASK) {
            ask_take(cluster, event->link, event->body);
        } else {
            peers_close(cluster->peers, event->link);
        }
        break;
    }
}

static void claim_note(struct cluster *cluster, const struct join_ask *ask)
{
    const struct member *known = members_find(&cluster->members, ask->member.number);
    const struct peer_hello *hello = peers_hello(cluster->peers, ask->link);
    if (known != NULL && hello != NULL) {
        cluster->join->claims[known - cluster->members.items] =
            (struct join_claim){ known->number, ask->member.incarnation, hello->cluster[0] != '\0',
                                 cluster->shard->timer_ms + CLAIM_MS };
    }
}

enum join_claimant join_claimant(const struct cluster *cluster, const struct member *member)
{
    const struct join_claim *claim = &cluster->join->claims[member - cluster->members.items];
    if (member->number == members_number(cluster->meta.node_id)) {
        return cluster->meta.is_outside ? CLAIMANT_COPY : CLAIMANT_NONE;
    }
    bool waits = claim->number == member->number && claim->incarnation != member->incarnation &&
                 cluster->shard->timer_ms < claim->until_ms &&
                 !peers_is_there(cluster->peers, member->number);
    return !waits ? CLAIMANT_NONE : claim->is_copy ? CLAIMANT_COPY : CLAIMANT_EMPTY;
}

static void ask_take(struct cluster *cluster, uint64_t link, struct slice body)
{
    struct join *join = cluster->join;
    struct join_ask ask = { .link = link,
                            .since_ns = io_clock_ns(cluster->io),
                            .until_ms = cluster->shard->timer_ms + PROPOSED_WAIT_MS };
    struct join_question question;
    char text[REASON_BYTES_MAX];
    for (uint32_t i = 0; i < join->asks_count; i++) {
        if (join->asks[i].link == link) {
            return; /* said already */
        }
    }
    if (!join_ask_decode(body, &question)) {
        (void)refuse(cluster, &ask, "malformed join request; check the versions of both nodes");
        return;
    }
    ask.member = question.member;
    const struct peer_hello *hello = peers_hello(cluster->peers, link);
    cluster_client_host_set(cluster, &ask.member, hello != NULL ? hello->client_host : "");
    if (question.partitions != 0 && question.partitions != cluster->meta.partitions) {
        (void)snprintf(text, sizeof(text), "the cluster has %u partitions, not %u (--partitions)",
                       cluster->meta.partitions, question.partitions);
        (void)refuse(cluster, &ask, text);
    } else if (!password_is_good(cluster->config, question.password)) {
        (void)refuse(cluster, &ask,
                     "requirepass differs: all nodes of a cluster have the same one");
    } else if (!families_satisfy(&cluster->meta.families, question.together)) {
        (void)snprintf(text, sizeof(text),
                       "--together differs: the cluster was founded with '%.300s'",
                       cluster->meta.families.text);
        (void)refuse(cluster, &ask, text);
    } else if (cluster->is_stopping || join->asks_count == PEER_JOINS_MAX) {
        (void)later(cluster, &ask,
                    cluster->is_stopping ? "stopping" : "others are joining right now");
    } else {
        log_event(cluster->log, LOG_INFO, "join_asked", LOG_STR("node", ask.member.id),
                  LOG_STR("host", ask.member.host), LOG_U64("port", ask.member.cluster_port));
        claim_note(cluster, &ask);
        join->asks[join->asks_count++] = ask;
    }
}

static void pause_end(struct cluster *cluster)
{
    if (cluster->join->is_pausing) {
        cluster->join->is_pausing = false;
        front_pause(cluster->dispatch, 0, false);
    }
}

void join_step(struct cluster *cluster)
{
    struct join *join = cluster->join;
    if (UNLIKELY(cluster->meta.is_outside && join != NULL)) {
        joiner_step(cluster, io_clock_ns(cluster->io));
    }
    if (LIKELY(join == NULL || (join->asks_count == 0 && !join->is_pausing))) {
        return;
    }
    for (uint32_t i = join->asks_count; i-- > 0;) {
        if (ask_step(cluster, &join->asks[i])) {
            ask_remove(join, i);
        }
    }
    if (join->asks_count == 0) {
        pause_end(cluster);
    }
}

/* What is wrong with a newcomer, as the list of members stands; NULL: nothing. */
static const char *member_trouble(const struct members *members, const struct member *member,
                                  uint32_t cluster_version, char text[REASON_BYTES_MAX])
{
    const struct member *known = members_find(members, member->number);
    if (known != NULL && strcmp(known->id, member->id) != 0) {
        (void)snprintf(text, REASON_BYTES_MAX,
                       "the ids '%s' and '%s' have the same hash: use another --node-id",
                       member->id, known->id);
        return text;
    }
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member *other = &members->items[i];
        if (other->number != member->number && other->cluster_port == member->cluster_port &&
            strcmp(other->host, member->host) == 0) {
            (void)snprintf(text, REASON_BYTES_MAX,
                           "the address %s port %u is that of '%s': to take its place, start with "
                           "--node-id %s; else each node needs an address of its own (--host or "
                           "--announce-host, --cluster-port)",
                           other->host, other->cluster_port, other->id, other->id);
            return text;
        }
    }
    if (members_is_gone(members, member->number, member->incarnation)) {
        return "this node was removed from the cluster, or another copy of its log has taken its "
               "place: start it with an empty data directory";
    }
    if (known == NULL && members->count == MEMBERS_MESH_MAX &&
        !feature_is_on(cluster_version, FEATURE_MANY_MEMBERS)) {
        return "the cluster is full: more than 16 nodes need cluster version 0.3 (CLUSTER UPGRADE)";
    }
    return known == NULL && members->count == MEMBERS_MAX ? "the cluster is full: it has 256 nodes"
                                                          : NULL;
}

static bool welcome(struct cluster *cluster, const struct join_ask *ask)
{
    struct join_welcome welcome = {
        .hash_seed = cluster->meta.hash_seed,
        .partitions = cluster->meta.partitions,
        .families = cluster->meta.families,
        .users = buffer_slice(&cluster->users),
        .members = cluster->members,
    };
    struct buffer body = { 0 };
    memcpy(welcome.cluster_id, cluster->meta.cluster_id, sizeof(welcome.cluster_id));
    join_welcome_encode(&welcome, &body);
    (void)peers_frame_send(cluster->peers, ask->link, PEER_FRAME_JOIN_WELCOME, buffer_slice(&body));
    peers_close_after_flush(cluster->peers, ask->link);
    buffer_free(&body);
    log_event(cluster->log, LOG_DEBUG, "join_welcomed", LOG_STR("node", ask->member.id));
    return true;
}

static bool redirect(struct cluster *cluster, const struct join_ask *ask,
                     const struct member *leader)
{
    char body[2 + MEMBER_TEXT_MAX];
    size_t size = strlen(leader->host);
    store_u16(body, leader->cluster_port);
    memcpy(body + 2, leader->host, size);
    (void)peers_frame_send(cluster->peers, ask->link, PEER_FRAME_JOIN_REDIRECT,
                           slice_make(body, 2 + size));
    peers_close_after_flush(cluster->peers, ask->link);
    return true;
}

static bool is_listed(const struct members *members, const struct member *member)
{
    const struct member *known = members_find(members, member->number);
    return known != NULL && known->incarnation == member->incarnation &&
           known->cluster_port == member->cluster_port && known->port == member->port &&
           known->slot_port == member->slot_port && strcmp(known->host, member->host) == 0 &&
           strcmp(known->zone, member->zone) == 0;
}

/* Who would be needed and is not there, for people. */
static const char *absent_text(const struct cluster *cluster, const struct member *asker,
                               char text[REASON_BYTES_MAX])
{
    int size = snprintf(text, REASON_BYTES_MAX, "the cluster has no leader right now");
    for (uint32_t i = 0; i < cluster->members.count && size < 200; i++) {
        const struct member *member = &cluster->members.items[i];
        bool waits = join_claimant(cluster, member) != CLAIMANT_NONE;
        bool is_absent =
            !cluster->meta.is_outside && coordinator_state(cluster, member->number) != NODE_ALIVE;
        if (member->number != asker->number && (waits || is_absent)) {
            size += snprintf(text + size, REASON_BYTES_MAX - (size_t)size,
                             waits ? "; %s waits to be admitted, too" : "; no answer from %s",
                             member->id);
        }
    }
    return text;
}

enum holder { HOLDER_NONE, HOLDER_GONE, HOLDER_LIVES, HOLDER_IN_DOUBT };

/* What has become of the log that the newcomer would take the place of. */
static enum holder holder_look(struct cluster *cluster, const struct join_ask *ask,
                               const struct member *known)
{
    if (known == NULL || known->incarnation == ask->member.incarnation) {
        return HOLDER_NONE;
    }
    (void)peers_link(cluster->peers, known->number, PEER_RAFT);
    if (peers_lives(cluster->peers, known->number, ask->since_ns)) {
        return HOLDER_LIVES;
    }
    enum node_state state = coordinator_state(cluster, known->number);
    return state == NODE_DEAD || state == NODE_LEFT ? HOLDER_GONE : HOLDER_IN_DOUBT;
}

static bool taken(struct cluster *cluster, const struct join_ask *ask, const struct member *known)
{
    char text[REASON_BYTES_MAX];
    (void)snprintf(text, sizeof(text),
                   "node '%s' is already running at %s port %u; each node needs its own id",
                   known->id, known->host, known->cluster_port);
    log_event(cluster->log, LOG_WARN, "join_refused", LOG_SELDOM, LOG_STR("node", ask->member.id),
              LOG_STR("reason", text));
    answer_text(cluster, ask->link, PEER_FRAME_JOIN_TAKEN, text);
    return true;
}

static uint64_t ask_propose(struct cluster *cluster, const struct join_ask *ask,
                            const struct member *known, uint64_t term)
{
    struct buffer body = { 0 };
    struct member member = ask->member;
    bool replaces = known != NULL && known->incarnation != member.incarnation;
    member.predecessor = replaces ? known->incarnation : 0;
    if (!replaces && feature_is_on(cluster->meta.cluster_version, FEATURE_MANY_MEMBERS)) {
        members_add_encode(&member, cluster->meta.partitions, &body);
    } else {
        members_change_encode(replaces ? MEMBER_REPLACE : MEMBER_ADD, &member, &body);
    }
    bool is_proposed =
        shard_propose_entry(cluster->shard, GROUP_META, ENTRY_META, buffer_slice(&body));
    buffer_free(&body);
    log_event(cluster->log, replaces ? LOG_INFO : LOG_DEBUG,
              replaces ? "member_replaced" : "join_proposed", LOG_STR("node", member.id));
    return is_proposed ? term : 0;
}

/* True when the newcomer has its answer. */
static bool ask_step(struct cluster *cluster, struct join_ask *ask)
{
    bool is_late = cluster->shard->timer_ms >= ask->until_ms;
    char text[REASON_BYTES_MAX];
    const char *trouble =
        member_trouble(&cluster->members, &ask->member, cluster->meta.cluster_version, text);
    if (trouble != NULL) {
        return refuse(cluster, ask, trouble);
    }
    if (cluster->consensus->is_lone) {
        return ask_found(cluster, ask);
    }
    struct replica *meta = consensus_replica(cluster->consensus, GROUP_META);
    const struct member *leader = members_find(&cluster->members, meta->leader);
    if (!replica_is_leader(meta)) {
        bool is_elsewhere = leader != NULL && leader->number != cluster->consensus->options.node;
        if (is_elsewhere) {
            return redirect(cluster, ask, leader);
        }
        return is_late ? later(cluster, ask, absent_text(cluster, &ask->member, text)) : false;
    }
    if (is_listed(&cluster->members, &ask->member)) {
        return welcome(cluster, ask);
    }
    const struct member *known = members_find(&cluster->members, ask->member.number);
    enum holder holder = holder_look(cluster, ask, known);
    if (holder == HOLDER_LIVES) {
        return taken(cluster, ask, known);
    }
    if (holder == HOLDER_IN_DOUBT) {
        return is_late ? later(cluster, ask, "it is not certain that the node of that id is gone")
                       : false;
    }
    const struct peer_hello *hello = peers_hello(cluster->peers, ask->link);
    if (ask->proposed_term != meta->term && hello != NULL &&
        upgrade_admits(cluster, hello->version_max)) {
        ask->proposed_term = ask_propose(cluster, ask, known, meta->term);
    }
    return is_late ? later(cluster, ask, "no majority has answered in time") : false;
}

/* A lone node is asked: it becomes a cluster, as soon as nothing of its log is under way. */
static bool ask_found(struct cluster *cluster, const struct join_ask *ask)
{
    struct join *join = cluster->join;
    if (cluster->data_dir == NULL) {
        return refuse(cluster, ask, "the node keeps nothing on disk (appendonly no) and is alone");
    }
    if (cluster->shard->damaged_count > 0) {
        return refuse(cluster, ask, "the node has damaged partitions; see its log");
    }
    if (cluster->shard->timer_ms >= ask->until_ms) {
        return later(cluster, ask, "the node could not begin a cluster; see its log");
    }
    if (!dispatch_is_busy(cluster->dispatch)) {
        int status = cluster_begin(cluster);
        pause_end(cluster);
        return status < 0 ? later(cluster, ask, "the node's disk failed; see its log") : false;
    }
    if (cluster->dispatch->pause_until_ms == 0) {
        join->is_pausing = true;
        front_pause(cluster->dispatch, cluster->shard->timer_ms + PAUSE_MS,
                    /* writes_only= */ true);
    }
    return false;
}

/* ── asking ──────────────────────────────────────────────────────────────────────────────────── */

static void drain(struct cluster *cluster);

void join_on_event(struct cluster *cluster, const struct io_event *event)
{
    if (event->kind != IO_EVENT_WAKE && peers_owns(cluster->peers, event)) {
        peers_on_event(cluster->peers, event);
        drain(cluster);
    }
}

int join_run_once(struct cluster *cluster)
{
    struct join *join = cluster->join;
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
    deadline_ns = join->due_ns < deadline_ns ? join->due_ns : deadline_ns;
    bool has_work = join->is_welcomed || peers_has_work(cluster->peers);
    io_wait(cluster->io, has_work ? 0 : deadline_ns);
    return 1;
}

const struct join_welcome *join_welcomed(const struct join *join)
{
    return join->is_welcomed ? &join->welcome : NULL;
}

static void drain(struct cluster *cluster)
{
    struct peer_event event;
    while (peers_next(cluster->peers, &event)) {
        if (event.channel == PEER_JOIN && event.is_outgoing) {
            joiner_on_event(cluster, &event);
        } else if (event.channel == PEER_JOIN && event.kind == PEER_EVENT_FRAME) {
            /* Somebody asks us, who are no member ourselves. */
            answer_text(cluster, event.link, PEER_FRAME_JOIN_LATER, "this node is joining itself");
        }
    }
}

/* Says why the node still waits; the same reason only once.  Nodes that start together wait for
 * each other, so it is a warning only when it lasts. */
static void waits(struct cluster *cluster, const char *reason)
{
    struct join *join = cluster->join;
    char text[REASON_BYTES_MAX];
    (void)snprintf(text, sizeof(text), "%s port %u: %.200s", join->host, join->port, reason);
    const uint64_t patience_ns = UINT64_C(5000000000);
    bool is_late = io_clock_ns(cluster->io) - cluster->started_ns > patience_ns;
    if (strcmp(text, join->reason) != 0 || is_late != join->has_warned) {
        memcpy(join->reason, text, sizeof(text));
        join->has_warned = is_late;
        log_event(cluster->log, is_late ? LOG_WARN : LOG_INFO, "join_waits",
                  LOG_STR("reason", text));
        char state[REASON_BYTES_MAX + 64];
        (void)snprintf(state, sizeof(state), "STATUS=joining a cluster: %.*s",
                       (int)strcspn(text, "\n"), text); /* others may have written it */
        (void)io_notify(cluster->io, state);
    }
}

/* Who is outside asks the members that he knows of first; false: there are not so many. */
static bool member_choose(const struct cluster *cluster, uint32_t at)
{
    for (uint32_t i = 0; i < cluster->members.count; i++) {
        const struct member *member = &cluster->members.items[i];
        if (member->number != members_number(cluster->meta.node_id) && at-- == 0) {
            memcpy(cluster->join->host, member->host, sizeof(member->host));
            cluster->join->port = member->cluster_port;
            return true;
        }
    }
    return false;
}

/* False: there are not so many seeds. */
static bool listed_choose(const struct cluster *cluster, uint32_t at)
{
    struct slice rest = slice_from(cluster->config->seed);
    for (uint32_t i = 0; i <= at; i++) {
        if (!config_seed_next(&rest, cluster->join->host, &cluster->join->port)) {
            return false;
        }
    }
    return true;
}

/* The seed whose turn it is; after the last the first again. */
static void seed_choose(const struct cluster *cluster)
{
    struct join *join = cluster->join;
    uint32_t members = cluster->members.count > 0 ? cluster->members.count - 1 : 0;
    bool is_found = join->seed < members ? member_choose(cluster, join->seed)
                                         : listed_choose(cluster, join->seed - members);
    if (!is_found) {
        join->seed = 0;
        is_found = members > 0 ? member_choose(cluster, 0) : listed_choose(cluster, 0);
        ASSERT(is_found || members > 0); /* a newcomer joins because there is one */
    }
    join->seed++;
    join->redirects = 0;
}

static void dial(struct cluster *cluster, uint64_t now_ns)
{
    struct join *join = cluster->join;
    join->link = peers_dial(cluster->peers, join->host, join->port, PEER_JOIN, /* number= */ 0);
    uint32_t wait_ms = join->link != 0 ? ANSWER_WAIT_MS : ASK_EVERY_MS;
    join->due_ns = now_ns + (uint64_t)wait_ms * NS_PER_MS;
}

static void joiner_step(struct cluster *cluster, uint64_t now_ns)
{
    struct join *join = cluster->join;
    if (join->is_welcomed || now_ns < join->due_ns) {
        return;
    }
    if (join->link != 0) {
        waits(cluster, "no answer in time");
        peers_close(cluster->peers, join->link);
        join->link = 0;
    }
    seed_choose(cluster);
    dial(cluster, now_ns);
}

static void try_again_later(struct cluster *cluster)
{
    struct join *join = cluster->join;
    join->link = 0;
    join->due_ns = io_clock_ns(cluster->io) + (uint64_t)ASK_EVERY_MS * NS_PER_MS;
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
        peers_close(cluster->peers, cluster->join->link);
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
    (void)peers_frame_send(cluster->peers, cluster->join->link, PEER_FRAME_JOIN_ASK,
                           buffer_slice(&body));
    buffer_free(&body);
}

static void follow(struct cluster *cluster, struct slice body)
{
    struct join *join = cluster->join;
    peers_close(cluster->peers, join->link);
    join->link = 0;
    if (body.size < 3 || body.size - 2 >= sizeof(join->host) ||
        join->redirects++ >= REDIRECTS_MAX) {
        waits(cluster, "too many redirects, or a malformed one");
        try_again_later(cluster);
        return;
    }
    join->port = load_u16(body.data);
    memcpy(join->host, body.data + 2, body.size - 2);
    join->host[body.size - 2] = '\0';
    dial(cluster, io_clock_ns(cluster->io));
}

static void welcomed(struct cluster *cluster, struct slice body)
{
    struct join *join = cluster->join;
    struct member self;
    cluster_self(cluster, &self);
    join->is_welcomed = join_welcome_decode(body, &join->welcome);
    user_list_replace(&join->users, join->is_welcomed ? join->welcome.users : slice_from(""));
    join->welcome.users = buffer_slice(&join->users);
    const struct member *listed =
        join->is_welcomed ? members_find(&join->welcome.members, self.number) : NULL;
    const struct peer_hello *hello = peers_hello(cluster->peers, join->link);
    join->welcome.cluster_version = hello != NULL ? (uint8_t)hello->cluster_version : 0;
    if (listed == NULL || listed->incarnation != self.incarnation ||
        join->welcome.cluster_version < VERSION_OLDEST ||
        (join->welcome.families.count > 0 &&
         !feature_is_on(join->welcome.cluster_version, FEATURE_FAMILIES))) {
        join->is_welcomed = false;
        waits(cluster, "malformed reply to the join request; check the versions of both nodes");
    } else if (cluster->meta.is_outside && cluster_admitted(cluster, &join->welcome) < 0) {
        join->is_welcomed = false; /* the disk is full, or fails: it asks again */
    }
}

static void joiner_on_frame(struct cluster *cluster, const struct peer_event *event)
{
    struct join *join = cluster->join;
    char text[REASON_BYTES_MAX];
    (void)snprintf(text, sizeof(text), "%.*s", event->body.size < 200 ? (int)event->body.size : 200,
                   event->body.data);
    switch (event->frame_kind) {
    case PEER_FRAME_JOIN_WELCOME:
        welcomed(cluster, event->body);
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
    peers_close(cluster->peers, join->link);
    try_again_later(cluster);
}

static void joiner_on_event(struct cluster *cluster, const struct peer_event *event)
{
    struct join *join = cluster->join;
    if (event->link != join->link) {
        return; /* a link given up */
    }
    switch (event->kind) {
    case PEER_EVENT_UP:
        ask_send(cluster, event->hello);
        break;
    case PEER_EVENT_FRAME:
        joiner_on_frame(cluster, event);
        break;
    case PEER_EVENT_DOWN:
        /* A client port takes the greeting for a request of the JSON protocol. */
        waits(cluster, strstr(event->reason, "\"CLIENT\" or \"CLUSTER\"") != NULL
                           ? "this is a client port; --seed needs the node's cluster port"
                           : event->reason);
        try_again_later(cluster);
        break;
    }
}
