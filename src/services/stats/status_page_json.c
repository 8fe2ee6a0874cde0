/*
 * status_page_json.c — see status_page_json.h.  The document has these fields:
 *
 *   node, version, cluster_version, upgrade, trouble, split, time_ms, uptime_seconds, standby
 *   nodes      [{id, address, zone, state, membership, version, leads_cluster, weight, led, held,
 *              uptime_seconds, self, disk, faults, memory_percent, stuck, relayed_by,
 *              behind_bytes, not_gaining}]
 *   partitions [[leader or -1, state, last index, node, applied index or -1, node, ...]]; terse,
 *              because there may be thousands
 *   learners   [node]: the first partition's replicas that do not vote, for a cluster of one group
 *   moves      [{partition or -1, name, from: [node], to: [node], phase, bytes, bytes_left}]; only
 *              the first moves.  moving_partitions and waiting_partitions give the numbers that
 *              run and wait, and waiting_for the reason for waiting
 *   slow       [{command, microseconds, part: the longest phase, groups, others, time}], newest
 *              first
 *   commands   {name: [calls, microseconds]} for the commands that have run
 *   contended  [{key, waits}]; null without metrics-name-keys
 *   spanning   [{prefix, requests, setting}]; null without metrics-name-keys
 *   indexes    the statistics of each search index (index_stats.h)
 *   figures    {name: number} for the rows in figures.def that have a name for the page
 */
#include "services/stats/status_page_json.h"

#include "services/search/index_stats.h"
#include "services/stats/figures.h"

enum { MOVES_SHOWN = 64, SLOW_SHOWN = 16 };

static void nodes_write(struct reply *reply, struct host *host)
{
    uint32_t count = host_member_count(host);
    reply_text(reply, "nodes");
    reply_array(reply, count);
    for (uint32_t i = 0; i < count; i++) {
        struct host_member member = host_member(host, i);
        reply_map(reply, 19);
        reply_field_text(reply, "id", member.id);
        reply_field_text(reply, "address", member.address);
        reply_field_text(reply, "zone", member.zone);
        reply_field_text(reply, "state", member.state);
        reply_field_text(reply, "membership", member.membership);
        reply_field_text(reply, "version", member.version);
        reply_field_boolean(reply, "leads_cluster", member.leads_cluster);
        reply_field_integer(reply, "weight", member.weight);
        reply_field_integer(reply, "led", member.partitions_led);
        reply_field_integer(reply, "held", member.partitions_held);
        reply_field_integer(reply, "uptime_seconds", member.uptime_s);
        reply_field_boolean(reply, "self", member.is_self);
        reply_field_text(reply, "disk", member.disk);
        reply_field_boolean(reply, "faults", member.has_faults);
        reply_field_integer(reply, "memory_percent", member.memory_percent);
        reply_field_integer(reply, "stuck", member.replicas_stuck);
        reply_field_text(reply, "relayed_by", member.relayed_by);
        reply_field_integer(reply, "behind_bytes", member.behind_bytes);
        reply_field_boolean(reply, "not_gaining", member.is_not_gaining);
    }
}

static void partitions_write(struct reply *reply, struct host *host)
{
    reply_text(reply, "partitions");
    reply_array(reply, host->keyspace->count);
    for (uint32_t i = 0; i < host->keyspace->count; i++) {
        struct host_partition partition = host_partition(host, i);
        reply_array(reply, 3 + 2 * partition.replica_count);
        reply_integer(reply, partition.leader);
        reply_text(reply, partition.state);
        reply_integer(reply, (int64_t)partition.last_index);
        for (uint32_t r = 0; r < partition.replica_count; r++) {
            bool is_known = !partition.replicas[r].is_unknown;
            reply_integer(reply, partition.replicas[r].member);
            reply_integer(reply, is_known ? (int64_t)partition.replicas[r].applied_index : -1);
        }
    }
}

static void positions_write(struct reply *reply, const char *name, const uint32_t *members,
                            uint32_t count)
{
    reply_text(reply, name);
    reply_array(reply, count);
    for (uint32_t i = 0; i < count; i++) {
        reply_integer(reply, members[i]);
    }
}

static void learners_write(struct reply *reply, struct host *host)
{
    struct host_partition first = host_partition(host, 0);
    uint32_t learners[HOST_REPLICAS_MAX];
    uint32_t count = 0;
    for (uint32_t r = 0; r < first.replica_count; r++) {
        if (first.replicas[r].is_learner) {
            learners[count++] = first.replicas[r].member;
        }
    }
    positions_write(reply, "learners", learners, count);
}

static void moves_write(struct reply *reply, struct host *host)
{
    struct host_move moves[MOVES_SHOWN];
    uint32_t count = 0;
    uint32_t at = 0;
    while (count < MOVES_SHOWN && host->control->move_next(host->cluster, &at, &moves[count])) {
        count++;
    }
    reply_text(reply, "moves");
    reply_array(reply, count);
    for (uint32_t i = 0; i < count; i++) {
        const struct host_move *move = &moves[i];
        reply_map(reply, 7);
        reply_text(reply, "partition");
        reply_integer(reply, move->partition == HOST_META ? -1 : (int64_t)move->partition);
        reply_field_text(reply, "name", move->name);
        positions_write(reply, "from", move->from, move->from_count);
        positions_write(reply, "to", move->to, move->to_count);
        reply_field_text(reply, "phase", move->phase);
        reply_field_integer(reply, "bytes", move->bytes);
        reply_field_integer(reply, "bytes_left", move->bytes_left);
    }
}

/* Writes the newest slow log entries.  Only each command's name from the command table is shown,
 * because the arguments may be private. */
static void slow_write(struct reply *reply, const struct slowlog *log)
{
    uint32_t count = log->count < SLOW_SHOWN ? log->count : SLOW_SHOWN;
    reply_text(reply, "slow");
    reply_array(reply, count);
    for (uint32_t age = 0; age < count; age++) {
        const struct slowlog_entry *entry = slowlog_at(log, age);
        const struct command *command = command_resolve(entry->args->argc, entry->args->argv);
        reply_map(reply, 6);
        reply_field_integer(reply, "others", entry->others);
        reply_field_integer(reply, "groups", entry->groups > 0 ? entry->groups : 1);
        reply_field_text(reply, "part", request_part_name(slowlog_longest_part(entry)));
        reply_field_text(reply, "command", command != NULL ? command->full_name : "");
        reply_field_integer(reply, "microseconds", entry->usec);
        reply_field_integer(reply, "time", entry->time_ms / 1000);
    }
}

static void commands_write(struct reply *reply, const struct command_stats *all)
{
    uint32_t count = 0;
    for (uint32_t id = 0; id < command_rows(); id++) {
        count += all[id].calls > 0;
    }
    reply_text(reply, "commands");
    reply_map(reply, count);
    for (uint32_t id = 0; id < command_rows(); id++) {
        if (all[id].calls > 0) {
            reply_text(reply, command_at(id)->full_name);
            reply_array(reply, 2);
            reply_integer(reply, (int64_t)all[id].calls);
            reply_integer(reply, (int64_t)(all[id].nanoseconds / 1000));
        }
    }
}

static void contended_write(struct reply *reply, const struct host_facts *facts)
{
    reply_text(reply, "contended");
    if (!facts->metrics_name_keys) {
        reply_null(reply);
        return;
    }
    struct contended_shown keys[CONTENDED_KEYS];
    uint32_t count = txn_stats_contended(&facts->txn, keys);
    reply_array(reply, count);
    for (uint32_t i = 0; i < count; i++) {
        reply_map(reply, 2);
        reply_field_text(reply, "key", keys[i].name);
        reply_field_integer(reply, "waits", keys[i].waits);
    }
}

void status_write(struct host *host, const char *problem, struct buffer *out)
{
    struct reading now;
    reading_begin(&now, host, /* ctx= */ NULL, FACTS_ALL);
    struct reply reply;
    reply_begin(&reply, PROTOCOL_JSON, out, slice_make(NULL, 0));
    reply_map(&reply, 20);
    reply_field_text(&reply, "node", now.facts.node_id);
    reply_field_text(&reply, "version", now.facts.version);
    reply_field_text(&reply, "cluster_version", version_name(host->keyspace->cluster_version).text);
    const char *advice = host->keyspace->upgrade_advice;
    reply_field_text(&reply, "upgrade", advice != NULL ? advice : "");
    reply_field_text(&reply, "trouble", problem);
    reply_field_text(&reply, "split", now.facts.split);
    reply_field_integer(&reply, "time_ms", now.facts.now_ms);
    reply_field_integer(&reply, "uptime_seconds", (now.facts.now_ms - now.facts.started_ms) / 1000);
    reply_text(&reply, "standby");
    standby_reply(&reply, reading_standby(&now), now.host->keyspace, now.facts.now_ms);
    nodes_write(&reply, host);
    partitions_write(&reply, host);
    learners_write(&reply, host);
    moves_write(&reply, host);
    slow_write(&reply, &host->meter->slowlog);
    commands_write(&reply, host->meter->commands);
    contended_write(&reply, &now.facts);
    reply_text(&reply, "spanning");
    if (now.facts.metrics_name_keys) {
        span_prefixes_write(&host->meter->spanning, &reply);
    } else {
        reply_null(&reply);
    }
    reply_text(&reply, "indexes");
    index_stats_status(host->keyspace->indexes, &reply);
    reply_field_text(&reply, "waiting_for", reading_moves(&now)->waiting_for);
    reply_text(&reply, "figures");
    figures_reply(&now, VIEW_PAGE, "", /* more= */ 0, &reply);
    reply_end(&reply);
    reading_end(&now);
}
