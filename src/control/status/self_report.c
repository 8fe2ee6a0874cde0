/*
 * self_report.c — see self_report.h.
 */
#include "control/status/self_report.h"

#include "answer/remote_admin.h"
#include "config/config.h"
#include "control/cluster.h"
#include "control/health/capacity_reports.h"
#include "control/health/liveness.h"
#include "network/peer/peers.h"
#include "partition/shard.h"
#include "replication/consensus.h"
#include "request/front/front.h"
#include "request/front/search_index_sync.h"
#include "search/local_indexes.h"
#include "services/acl/command_names.h"
#include "services/admin/safe_to_stop.h"
#include "services/host/host.h"
#include "services/search/index_stats.h"

#include <inttypes.h>

/* A voter that lacks more than this many bytes of committed entries has not caught up. */
enum { LAG_BYTES_MAX = 8 << 20 };
/* A search index that lags by at most this many keys is not reported, since it delays a search only
 * briefly. */
enum { ARREARS_MAX = 256 };

/* The options that should be equal on all nodes, since otherwise a reply, guarantee or protection
 * depends on which node a client uses.  The status page shows their values without a login, so no
 * secret belongs here. */
static const enum config_id alike[] = {
    CONFIG_ID_consistency,
    CONFIG_ID_ordered_pipelines,
    CONFIG_ID_request_timeout,
    CONFIG_ID_strong_reads,
    CONFIG_ID_sentinel_master_name,
    CONFIG_ID_databases,
    CONFIG_ID_client_list,
    CONFIG_ID_slot_port_per_node,
    CONFIG_ID_heartbeat_ms,
    CONFIG_ID_election_timeout_ms,
    CONFIG_ID_auto_upgrade,
    CONFIG_ID_appendfsync,
    CONFIG_ID_acl_pubsub_default,
    CONFIG_ID_debug_command,
    CONFIG_ID_chaos,
    CONFIG_ID_tls_auth_clients,
    CONFIG_ID_tls_auth_clients_user,
    CONFIG_ID_tls_cluster,
    CONFIG_ID_tls_protocols,
    CONFIG_ID_maxmemory,
    CONFIG_ID_max_data,
    CONFIG_ID_maxmemory_policy,
    CONFIG_ID_timeout,
    CONFIG_ID_client_output_limit,
    CONFIG_ID_proto_max_bulk_len,
    CONFIG_ID_rate_limit_connection,
    CONFIG_ID_rate_limit_address,
    CONFIG_ID_rate_limit_user,
    CONFIG_ID_busy_reply_threshold,
    CONFIG_ID_script_time_limit,
    CONFIG_ID_script_memory_limit,
};

const char *self_report_option_name(uint32_t at)
{
    return at < ARRAY_COUNT(alike) ? config_option_at(alike[at])->name : NULL;
}

static void options_write(const struct cluster *cluster, struct buffer *out)
{
    /* Only the option that limits the data size is compared, since with `max-data` a machine with
     * less memory still holds a whole replica. */
    uint32_t limit = cluster->config->max_data != 0 ? CONFIG_ID_max_data : CONFIG_ID_maxmemory;
    bool has_equal_weights = true;
    for (uint32_t i = 0; i < cluster->members.count; i++) {
        has_equal_weights &= cluster->members.items[i].weight == cluster->members.items[0].weight;
    }
    for (uint32_t i = 0; i < ARRAY_COUNT(alike); i++) {
        bool is_limit = alike[i] == CONFIG_ID_maxmemory || alike[i] == CONFIG_ID_max_data;
        if (is_limit && (!has_equal_weights || alike[i] != limit)) {
            continue;
        }
        buffer_printf(out, "option %s ", self_report_option_name(i));
        size_t at = out->size;
        if (alike[i] == CONFIG_ID_client_list &&
            cluster->config->source[alike[i]] == SOURCE_DEFAULT &&
            !feature_is_on(cluster->meta.cluster_version, FEATURE_CLUSTER_CLIENTS)) {
            /* The default is not in force yet, so this node acts as those of older releases do. */
            buffer_append_text(out, "node");
        } else {
            config_value_text(cluster->config, alike[i], out);
        }
        for (; at < out->size; at++) {
            if (out->data[at] < ' ') {
                out->data[at] = '?';
            }
        }
        buffer_append_byte(out, '\n');
    }
    buffer_append_text(out, "option " CONFIG_RENAME_COMMAND " ");
    command_names_describe(cluster->dispatch->host->command_names, cluster->meta.hash_seed, out);
    buffer_append_byte(out, '\n');
}

static void fitness_write(const struct cluster *cluster, struct buffer *out)
{
    char reason[READINESS_REASON_BYTES];
    enum disk_state disk = disk_state_of(cluster, cluster->consensus->options.node);
    if (disk != DISK_OK) {
        buffer_printf(out, "unfit has a %s disk\n", disk == DISK_FULL ? "full" : "stalled");
    } else if (cluster->shard->damaged_count > 0) {
        buffer_append_text(out, "unfit has damaged partitions\n");
    } else if (!readiness_check(cluster, reason)) {
        buffer_printf(out, "unfit is not ready (%s; it has %" PRIu64 " keys)\n", reason,
                      keyspace_stats(&cluster->shard->keyspace).keys);
    } else if (cluster->readiness.tally.groups[STANDING_UNSURE] > 0) {
        /* The node may have fallen behind, and is still ready only because of the grace period for
         * load balancers, so it is not reported as a healthy voter. */
        buffer_printf(out, "unfit has yet to catch up in %u of its groups\n",
                      cluster->readiness.tally.groups[STANDING_UNSURE]);
    }
}

static void room_write(const struct cluster *cluster, struct buffer *out)
{
    const struct member *self = members_find(&cluster->members, cluster->consensus->options.node);
    const struct footprint_report *room =
        self != NULL ? footprints_of(cluster->footprints, self) : NULL;
    if (room != NULL && room->unreplicated > 0) {
        buffer_printf(out, "lacks has no room for the missing replicas of %u partitions: ",
                      room->unreplicated);
        footprints_lack_write("it", &room->node.limit, &room->lack, out);
        buffer_append_byte(out, '\n');
    }
}

static void cuts_write(const struct cluster *cluster, struct buffer *out)
{
    for (uint32_t i = 0; cluster->peers != NULL && i < cluster->members.count; i++) {
        const struct member *member = &cluster->members.items[i];
        uint64_t relay = peers_relay(cluster->peers, member->number);
        if (relay != 0) {
            buffer_printf(out, "cut %s %s\n", member->id, members_id(&cluster->members, relay));
        } else if (member->number != cluster->consensus->options.node &&
                   !peers_is_there(cluster->peers, member->number) &&
                   member->state != MEMBER_LEFT) {
            buffer_printf(out, "cut %s\n", member->id);
        }
    }
}

/* Returns the oldest search index whose build is in `state` for the `count` partitions from `first`
 * on, or NULL. */
static const struct local_index *index_in_state(const struct indexes *indexes, uint32_t first,
                                                uint32_t count, enum index_state state)
{
    for (uint32_t i = 0; i < indexes_count(indexes); i++) {
        if (local_index_build(indexes_at(indexes, i), first, count) == state) {
            return indexes_at(indexes, i);
        }
    }
    return NULL;
}

static void index_write(const char *trouble, const struct local_index *index, struct buffer *out)
{
    buffer_printf(out, "%s the search index ", trouble);
    index_name_write(index, out);
    buffer_printf(out, " (%u %% done)\n", (unsigned)(100 * local_index_progress(index).built));
}

/* Reports a search index that is far behind.  Only keys that the node received while catching up
 * count, or steady writes could keep an operator from ever stopping a node safely. */
static void arrears_write(const struct indexes *indexes, uint32_t partitions, struct buffer *out)
{
    for (uint32_t i = 0; i < indexes_count(indexes); i++) {
        const struct local_index *index = indexes_at(indexes, i);
        if (local_index_arrears(index) > ARREARS_MAX) {
            buffer_printf(out,
                          "building 0 %u %" PRIu64 " has yet to add %" PRIu64
                          " keys to the search index ",
                          partitions, index->id, local_index_arrears(index));
            index_name_write(index, out);
            buffer_append_byte(out, '\n');
            return;
        }
    }
}

static void builds_write(const struct cluster *cluster, struct buffer *out)
{
    const struct indexes *indexes = cluster->shard->keyspace.indexes;
    const struct consensus *consensus = cluster->consensus;
    if (indexes == NULL) {
        return;
    }
    if (cluster->config->skip_indexing) {
        buffer_append_text(out, "note builds no search index, because of skip-indexing\n");
        return;
    }
    if (index_sync_lacks_definitions(cluster->dispatch->front->index_sync)) {
        buffer_printf(out, "building 0 %u 0 has yet to learn which search indexes there are\n",
                      consensus->partitions);
    }
    const struct local_index *index =
        index_in_state(indexes, 0, consensus->partitions, INDEX_NO_ROOM);
    if (index != NULL) {
        index_write("note lacks the memory to build", index, out);
    }
    index = index_in_state(indexes, 0, consensus->partitions, INDEX_NO_STEMMER);
    if (index != NULL) {
        index_write("note has no stemmer for the language of", index, out);
    }
    for (uint32_t i = 0; i < consensus->count; i++) {
        const struct replica *replica = consensus->replicas[i];
        index = replica->is_vacant || replica->group == GROUP_META
                    ? NULL
                    : index_in_state(indexes, replica->first, replica->width, INDEX_BUILDING);
        if (index != NULL) {
            buffer_printf(out, "building %u %u %" PRIu64 " ", replica->first, replica->width,
                          index->id);
            index_write("is building", index, out);
        }
    }
    arrears_write(indexes, consensus->partitions, out);
}

static bool is_far_behind(const struct replica *replica, uint64_t match)
{
    if (match + 1 < replica->window_first ||
        replica_log_exceeds(replica, match, (uint64_t)CAUGHT_UP_ENTRIES * replica_scale(replica))) {
        return true;
    }
    uint64_t bytes = 0;
    for (uint64_t index = match + 1; index <= replica->commit_index; index++) {
        bytes += replica_window_slot(replica, index)->size;
    }
    return bytes > LAG_BYTES_MAX;
}

static void objection_write(const struct cluster *cluster, const struct replica *replica,
                            uint64_t node, struct buffer *out)
{
    struct raft_peer_view view = { .match = 0 };
    (void)raft_peer(replica->raft, node, &view);
    /* A voter that lacks the newest configuration counts as behind, since it would ask the former
     * members for their votes. */
    uint64_t config_index = 0;
    (void)raft_config(replica->raft, &config_index);
    if (is_far_behind(replica, view.match) || view.is_suspect || view.match < config_index) {
        buffer_printf(out, " is at entry %" PRIu64 " of %" PRIu64 " in group %s", view.match,
                      replica->window_last, group_name(replica->group).text);
    } else if (!liveness_keeps_up(cluster, replica, node, CAUGHT_UP_ENTRIES)) {
        buffer_printf(out, " does not answer its leader %s", cluster->meta.node_id);
    }
}

static const char *role_name(const struct raft_config *config, const struct raft_member *member)
{
    bool is_outgoing = (member->roles & RAFT_OUTGOING) != 0;
    if ((member->roles & RAFT_VOTER) == 0) {
        return is_outgoing ? "outgoing" : "learner";
    }
    return is_outgoing || !raft_config_is_joint(config) ? "voter" : "incoming";
}

static void group_write(const struct cluster *cluster, const struct replica *replica,
                        struct buffer *out)
{
    uint64_t at = 0;
    const struct raft_config *config = raft_config(replica->raft, &at);
    buffer_printf(out, "group %u %u\n", replica->width > 0 ? replica->first : 0, replica->width);
    for (uint32_t i = 0; i < config->members_count; i++) {
        const struct raft_member *member = &config->members[i];
        const struct member *listed = members_find(&cluster->members, member->node);
        buffer_printf(out, "%s %s", role_name(config, member),
                      listed != NULL ? listed->id : "(forgotten)");
        bool is_other = member->node != cluster->consensus->options.node;
        if (is_other && listed != NULL && listed->incarnation != member->incarnation) {
            buffer_append_text(out, " has a new disk, which does not vote yet");
        } else if (is_other) {
            objection_write(cluster, replica, member->node, out);
        }
        buffer_append_byte(out, '\n');
    }
}

void self_report_write(const struct cluster *cluster, struct buffer *out)
{
    const struct consensus *consensus = cluster->consensus;
    buffer_printf(out, "partitions %u\n", consensus->partitions);
    fitness_write(cluster, out);
    room_write(cluster, out);
    cuts_write(cluster, out);
    builds_write(cluster, out);
    for (uint32_t i = 0; i < consensus->count; i++) {
        if (replica_is_leader(consensus->replicas[i])) {
            group_write(cluster, consensus->replicas[i], out);
        }
    }
    options_write(cluster, out);
}

void self_report_ask(struct cluster *cluster, uint64_t node, struct answer_taker *taker)
{
    if (node == cluster->consensus->options.node) {
        CLEANUP(buffer_free) struct buffer report = { 0 };
        CLEANUP(buffer_free) struct buffer resp = { 0 };
        self_report_write(cluster, &report);
        buffer_printf(&resp, "$%zu\r\n%.*s\r\n", report.size, (int)report.size, report.data);
        taker->take(taker, buffer_slice(&resp));
        return;
    }
    const struct slice words[] = { slice_from("CLUSTER"), slice_from("REPORT") };
    struct ask ask = {
        .node = node,
        .name = members_id(&cluster->members, node),
        .argc = ARRAY_COUNT(words),
        .argv = words,
        .timeout_ms = REPORT_WAIT_MS,
        .asker = { .kind = ASKER_TAKER, .taker = taker },
    };
    remote_admin_send(cluster->asks, &ask, cluster->consensus->now_ms);
}

struct slice self_report_of_reply(struct slice resp)
{
    const char *head_end = resp.size > 4 ? memchr(resp.data, '\n', resp.size - 2) : NULL;
    if (head_end == NULL || resp.data[0] != '$') {
        return slice_from("");
    }
    return slice_make(head_end + 1, resp.size - 2 - (size_t)(head_end + 1 - resp.data));
}
