/*
 * host_membership.c — admin commands that change who belongs to the cluster, or what all agree on.
 *
 * Each is a proposal to the meta group, made by its leader: other nodes pass the command on to it
 * (COMMAND_WAIT_LEADER).  What is unsafe is refused here, where there is somebody to tell; the
 * state machine (members.h) refuses it once more, in the order of the log.  So that both say the
 * same, a leader decides only when it has applied all of its log.
 *
 * Read next: members.h, roster.h.
 */
#include "base/assert.h"
#include "base/duration.h"
#include "base/text.h"
#include "control/coordinator.h"
#include "control/move_wait.h"
#include "control/quorum_loss.h"
#include "control/rebalance.h"
#include "io/log.h"
#include "node/node.h"
#include "replication/consensus.h"
#include "replication/replica.h"
#include "services/catalog/catalog.h"

#include <inttypes.h>
#include <stdio.h>

_Static_assert((int)HOST_MOVERS_MAX >= (int)RAFT_PEERS_MAX, "all who go or come are shown");

static const char two_left[] =
    "ERR with two nodes left, one of them alone would acknowledge writes: let the new node join "
    "first";

static struct node *node_of(struct host *host)
{
    return host->node;
}

static bool host_leads_cluster(struct host *host)
{
    return cluster_decides_here(&node_of(host)->cluster);
}

static enum host_change refused(struct buffer *error, const char *text)
{
    buffer_append_text(error, text);
    return HOST_CHANGE_REFUSED;
}

static enum host_change propose(struct node *node, enum member_change change,
                                const struct member *member)
{
    struct roster_change proposal = { .change = change, .member = *member };
    return roster_propose(&node->cluster, &proposal) ? HOST_CHANGE_OK : HOST_CHANGE_BUSY;
}

/* ── CLUSTER FORGET ──────────────────────────────────────────────────────────────────────────── */

/* Whether those who live make up a majority of one half of the configuration, `but` apart. */
static bool half_lives(const struct node *node, const struct raft_config *config, unsigned role,
                       uint64_t but)
{
    uint32_t voters = 0;
    uint32_t alive = 0;
    for (uint32_t i = 0; i < config->members_count; i++) {
        const struct raft_member *member = &config->members[i];
        bool votes = (member->roles & role) != 0;
        const struct member *listed = members_find(&node->cluster.members, member->node);
        bool is_replaced = listed == NULL || listed->incarnation != member->incarnation;
        voters += votes;
        alive += votes && member->node != but && !is_replaced &&
                 coordinator_state(&node->cluster, member->node) == NODE_ALIVE;
    }
    return voters == 0 || alive > voters / 2;
}

/* A group that can do nothing without this member: only its return would help.  Or one of which
 * that is not known. */
static const struct replica *group_that_needs(const struct node *node, uint64_t number)
{
    for (uint32_t i = 0; i < node->cluster.consensus->count; i++) {
        const struct replica *replica = node->cluster.consensus->replicas[i];
        const struct raft_config *config = rebalance_config(&node->cluster, replica);
        if (config == NULL || config->members_count == 0) {
            return replica; /* no leader has told of it since this node started */
        }
        bool lives = half_lives(node, config, RAFT_VOTER, number) &&
                     half_lives(node, config, RAFT_OUTGOING, number);
        if (raft_config_is_voter(config, number) && !lives) {
            return replica;
        }
    }
    return NULL;
}

static enum host_change host_forget(struct host *host, uint32_t at, struct buffer *error)
{
    struct node *node = node_of(host);
    ASSERT(at < node->cluster.members.count);
    const struct member *member = &node->cluster.members.items[at];
    if (member->state != MEMBER_LEFT &&
        coordinator_state(&node->cluster, member->number) == NODE_ALIVE) {
        buffer_printf(error,
                      "ERR node %s is alive: stop it first, or let it leave with CLUSTER DRAIN %s",
                      member->id, member->id);
        return HOST_CHANGE_REFUSED;
    }
    const struct replica *needing = group_that_needs(node, member->number);
    if (needing != NULL && needing->group == GROUP_META) {
        return refused(error, "ERR without that node the cluster itself would have no majority "
                              "any more: bring it, or others, back first");
    }
    if (needing != NULL) {
        buffer_printf(error,
                      "ERR without that node partition%s %s would have no majority any more: "
                      "bring it, or others, back first",
                      needing->width > 1 ? "s" : "", group_name(needing->group).text);
        return HOST_CHANGE_REFUSED;
    }
    if (!members_can_spare(&node->cluster.members, member)) {
        return refused(error, two_left);
    }
    log_event(node->log, LOG_INFO, "forget_asked", LOG_STR("node", member->id));
    return propose(node, MEMBER_REMOVE, member);
}

/* ── CLUSTER DRAIN ───────────────────────────────────────────────────────────────────────────── */

static enum host_change host_drain(struct host *host, uint32_t at, bool is_cancelled,
                                   struct buffer *error)
{
    struct node *node = node_of(host);
    ASSERT(at < node->cluster.members.count);
    struct member member = node->cluster.members.items[at];
    if (member.state == MEMBER_LEFT) {
        return refused(error, "ERR that node has left already");
    }
    if (is_cancelled && member.state != MEMBER_DRAINING) {
        return refused(error, "ERR that node is not being drained");
    }
    if (!is_cancelled && member.state == MEMBER_DRAINING) {
        return HOST_CHANGE_OK;
    }
    if (!is_cancelled && !members_can_spare(&node->cluster.members, &member)) {
        return refused(error, members_active(&node->cluster.members) == 1
                                  ? "ERR no other node could take over; add one first"
                                  : two_left);
    }
    log_event(node->log, LOG_INFO, "drain_asked", LOG_STR("node", member.id),
              LOG_BOOL("cancel", is_cancelled));
    member.state = is_cancelled ? MEMBER_ACTIVE : MEMBER_DRAINING;
    return propose(node, MEMBER_STATE, &member);
}

/* ── CLUSTER RECOVER ─────────────────────────────────────────────────────────────────────────── */

static enum host_change host_recover(struct host *host, const struct node_set *lost,
                                     struct buffer *error)
{
    return quorum_loss_begin(&node_of(host)->cluster, lost, error) ? HOST_CHANGE_OK
                                                                   : HOST_CHANGE_REFUSED;
}

static bool host_is_recovered(struct host *host)
{
    return quorum_loss_is_over(&node_of(host)->cluster);
}

static void host_recover_answer(struct host *host, struct reply *reply)
{
    quorum_loss_answer(&node_of(host)->cluster, reply);
}

/* ── CLUSTER MEET ────────────────────────────────────────────────────────────────────────────── */

static enum host_change host_meet(struct host *host, const char *seed, struct buffer *error)
{
    struct node *node = node_of(host);
    uint64_t keys = keyspace_stats(&node->shard.keyspace).keys;
    if (!node->cluster.consensus->is_lone) {
        return refused(error, "ERR this node is a member of a cluster already");
    }
    if (node->cluster.data_dir == NULL || node->cluster.peers == NULL) {
        return refused(error, "ERR this node has no cluster port (its log says why)");
    }
    struct command_ctx reader = { .keyspace = &node->shard.keyspace };
    if (keys > 0 || catalog_counts(&reader).libraries > 0 || dispatch_is_busy(&node->dispatch)) {
        return refused(error, "ERR this node has data of its own: only an empty one can join");
    }
    if (node->cluster.users.size > 0) {
        log_event(node->log, LOG_WARN, "users_differ",
                  LOG_STR("meaning", "a node that joins a cluster gives up its own users"));
    }
    if (aof_is_full(node->shard.aof)) {
        return refused(error, "ERR this node's disk is full; free some space and retry");
    }
    buffer_append_text(error, "ERR ");
    if (!config_seeds_ok(slice_from(seed), error)) {
        return HOST_CHANGE_REFUSED;
    }
    log_event(node->log, LOG_INFO, "meet", LOG_STR("seed", seed));
    (void)snprintf(node->meet_seed, sizeof(node->meet_seed), "%s", seed);
    node_stop(node);
    return HOST_CHANGE_OK;
}

/* ── CLUSTER UPGRADE ─────────────────────────────────────────────────────────────────────────── */

/* Whoever is asked names the nodes that run the release before: one of them may lead. */
static enum host_change host_upgrade(struct host *host, struct buffer *error)
{
    struct cluster *cluster = &node_of(host)->cluster;
    if (cluster->meta.cluster_version == VERSION_NEWEST) {
        return HOST_CHANGE_DONE;
    }
    buffer_printf(error, "ERR the cluster stays at version " VERSION_FORMAT ": ",
                  cluster->meta.cluster_version);
    enum upgrade_readiness readiness = upgrade_readiness(cluster, error);
    if (readiness != UPGRADE_TOO_OLD && !cluster_decides_here(cluster)) {
        return HOST_CHANGE_ELSEWHERE;
    }
    if (readiness != UPGRADE_READY) {
        return HOST_CHANGE_REFUSED;
    }
    switch (upgrade_propose(cluster)) {
    case UPGRADE_PROPOSED:
        return HOST_CHANGE_OK;
    case UPGRADE_NOT_NOW:
        return HOST_CHANGE_BUSY;
    case UPGRADE_DONE:
        return HOST_CHANGE_DONE;
    case UPGRADE_UNWRITTEN:
        break;
    }
    error->size = 0;
    return refused(error, "ERR the meta files cannot be written; see the log");
}

/* ── moves ───────────────────────────────────────────────────────────────────────────────────── */

/* Positions of nodes in the list; those who have gone from it are left out. */
static uint32_t positions(const struct node *node, const uint64_t *numbers, uint32_t count,
                          uint32_t *out)
{
    uint32_t found = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct member *member = members_find(&node->cluster.members, numbers[i]);
        if (member != NULL) {
            out[found++] = (uint32_t)(member - node->cluster.members.items);
        }
    }
    return found;
}

static bool host_move_next(struct host *host, uint32_t *at, struct host_move *out)
{
    struct node *node = node_of(host);
    struct move move;
    if (!rebalance_next(&node->cluster, at, &move)) {
        return false;
    }
    *out = (struct host_move){
        .partition = move.group == GROUP_META ? HOST_META : group_first(move.group),
        .phase = move.is_known ? migration_phase_name(move.phase) : "",
        .bytes = move.bytes,
        .bytes_left = move.bytes_left,
    };
    memcpy(out->name, group_name(move.group).text, sizeof(out->name));
    out->from_count = positions(node, move.from, move.from_count, out->from);
    out->to_count = positions(node, move.to, move.to_count, out->to);
    return true;
}

static void host_moves(struct host *host, struct host_moves *out)
{
    struct rebalance_sum sum;
    rebalance_sum(&node_of(host)->cluster, &sum);
    *out = (struct host_moves){
        .running = sum.running,
        .waiting = sum.waiting,
        .bytes_left = sum.bytes_left,
        .bytes_per_second = sum.bytes_per_second,
    };
    if (sum.running + sum.waiting > 0) {
        move_wait_write(&node_of(host)->cluster, out->waiting_for, sizeof(out->waiting_for));
    }
}

static uint32_t host_rebalance(struct host *host)
{
    return coordinator_rebalance(&node_of(host)->cluster);
}

/* ── settings ────────────────────────────────────────────────────────────────────────────────── */

static const char *host_setting_name(struct host *host, uint32_t at)
{
    (void)host;
    return at < SETTINGS_BY_NAME ? setting_name((enum setting)at) : NULL;
}

static void host_setting_get(struct host *host, uint32_t at, struct buffer *out)
{
    const struct node *node = node_of(host);
    ASSERT(at < SETTINGS_COUNT);
    uint64_t value = node->cluster.members.settings.values[at];
    if (value == 0 && at == SETTING_REPLICATION_FACTOR) {
        value = node->config->replication_factor;
    } else if (value == 0 && at == SETTING_GROUPS) {
        value = node->shard.keyspace.count;
    }
    if (at == SETTING_GROUPS && setting_groups_are_automatic(value)) {
        /* A lone node has only its option. */
        value = setting_groups_to_store(value, node->shard.keyspace.cluster_version);
        buffer_append_text(out, value == GROUPS_ON_DEMAND ? "on-demand" : "auto");
    } else {
        buffer_printf(out, "%" PRIu64, value);
    }
}

static bool groups_parse(struct slice text, uint32_t partitions, uint64_t *out,
                         struct buffer *error)
{
    *out = slice_equal_nocase(text, "on-demand") ? GROUPS_ON_DEMAND : GROUPS_AUTO;
    if (*out == GROUPS_ON_DEMAND || slice_equal_nocase(text, "auto") ||
        (text_to_u64(text, out) && *out <= partitions && setting_takes(SETTING_GROUPS, *out))) {
        return true;
    }
    buffer_printf(error,
                  "ERR CONFIG SET failed (possibly related to argument 'groups') - argument must "
                  "be auto, or a power of two up to %u, or on-demand",
                  partitions);
    return false;
}

/* Adds a pair to the change; false: `error` says what is wrong. */
static bool setting_parse(const struct slice *pair, uint32_t partitions,
                          struct roster_change *change, struct buffer *error)
{
    int name_size = pair[0].size > 128 ? 128 : (int)pair[0].size;
    struct setting_value set;
    uint64_t least = 0;
    uint64_t most = 0;
    if (!setting_find(pair[0], &set.setting)) {
        buffer_printf(error, "ERR Unknown option of the cluster - '%.*s'", name_size, pair[0].data);
        return false;
    }
    const char *name = setting_name(set.setting);
    for (uint32_t i = 0; i < change->settings_count; i++) {
        if (change->settings[i].setting == set.setting) {
            buffer_printf(error,
                          "ERR CONFIG SET failed (possibly related to argument '%s') - duplicate "
                          "parameter",
                          name);
            return false;
        }
    }
    setting_range(set.setting, &least, &most);
    if (set.setting == SETTING_GROUPS && !groups_parse(pair[1], partitions, &set.value, error)) {
        return false;
    }
    bool is_number = set.setting == SETTING_DOWN_REPLACE_AFTER
                         ? duration_parse(pair[1], DURATION_S, DURATION_S, &set.value)
                         : set.setting == SETTING_GROUPS || text_to_u64(pair[1], &set.value);
    if (!is_number || !setting_takes(set.setting, set.value)) {
        buffer_printf(error,
                      "ERR CONFIG SET failed (possibly related to argument '%s') - argument must "
                      "be between %" PRIu64 " and %" PRIu64 " inclusive",
                      name, least, most);
        return false;
    }
    change->settings[change->settings_count++] = set; /* each once: there is room */
    return true;
}

static enum host_change host_settings_set(struct host *host, const struct slice *pairs,
                                          uint32_t count, struct buffer *error)
{
    struct node *node = node_of(host);
    struct roster_change change = { .change = MEMBER_SETTING };
    for (uint32_t i = 0; i < count; i += 2) {
        if (!setting_parse(&pairs[i], node->shard.keyspace.count, &change, error)) {
            return HOST_CHANGE_REFUSED;
        }
    }
    for (uint32_t i = 0; i < change.settings_count; i++) {
        enum setting setting = change.settings[i].setting;
        if (setting == SETTING_GROUPS && change.settings[i].value == GROUPS_ON_DEMAND &&
            !feature_is_on(node->cluster.meta.cluster_version, FEATURE_ON_DEMAND)) {
            buffer_printf(error, "ERR groups on-demand needs cluster version 0.5: %s",
                          node->cluster.upgrade.advice);
            return HOST_CHANGE_REFUSED;
        }
        if (setting == SETTING_GROUPS) {
            change.settings[i].value = setting_groups_to_store(change.settings[i].value,
                                                               node->cluster.meta.cluster_version);
        }
        if (!version_allows(node->cluster.meta.cluster_version, KIND_SETTING, setting)) {
            buffer_printf(error, "ERR %s needs a later cluster version: %s", setting_name(setting),
                          node->cluster.upgrade.advice);
            return HOST_CHANGE_REFUSED;
        }
    }
    if (node->cluster.consensus->is_lone) {
        return refused(
            error,
            "ERR this node is standalone; set cluster options after another node has joined");
    }
    return roster_propose(&node->cluster, &change) ? HOST_CHANGE_OK : HOST_CHANGE_BUSY;
}

void host_membership_init(struct host *host)
{
    host->leads_cluster = host_leads_cluster;
    host->forget = host_forget;
    host->drain = host_drain;
    host->recover = host_recover;
    host->is_recovered = host_is_recovered;
    host->recover_answer = host_recover_answer;
    host->meet = host_meet;
    host->upgrade = host_upgrade;
    host->move_next = host_move_next;
    host->moves = host_moves;
    host->rebalance = host_rebalance;
    host->setting_name = host_setting_name;
    host->setting_get = host_setting_get;
    host->settings_set = host_settings_set;
    host->is_member = host_is_member;
    host->events_set = host_events_set;
}
