/*
 * iso_nodes.c — the nodes of a life: their options, their faults, their memory, and their turns.
 */
#include "base/assert.h"
#include "base/compare.h"
#include "base/mem.h"
#include "io/io_chaos.h"
#include "io/log.h"
#include "isolation/iso.h"
#include "node/node.h"
#include "support/local_read_seeds.h"

#include <stdarg.h>
#include <stdlib.h>

enum {
    ASK_WITHIN_MS = 20000,
    FORM_WITHIN_S = 90,
    AT_REST_AFTER_S = 4,   /* in which no replica or leader has moved */
    MACHINE_MIB = 96,      /* clients get a quarter of it */
    VOLUME_COPIES_MAX = 4, /* that a known failure keeps on one node */
};

/* ── turns ───────────────────────────────────────────────────────────────────────────────────── */

/* A known failure excuses an overrun only as far as the trouble's volume explains it. */
static void memory_check(struct iso *iso, struct iso_node *node)
{
    if (node->bound_bytes == 0 || node->account.peak_bytes <= node->bound_bytes) {
        return;
    }
    enum iso_symptom symptom = node->has_exceeded ? ISO_RUNAWAY : ISO_MEMORY;
    iso_report(iso, (struct iso_finding){ symptom, (uint32_t)(node - iso->nodes), NULL },
               "%" PRIu64 " KiB, of which %" PRIu64 " before the trouble; the bound is %" PRIu64,
               node->account.peak_bytes >> 10, node->rest_bytes >> 10, node->bound_bytes >> 10);
    uint64_t volume_bytes =
        iso->culprit_bytes > iso->plan.volume_bytes ? iso->culprit_bytes : iso->plan.volume_bytes;
    node->bound_bytes =
        node->has_exceeded ? UINT64_MAX : node->bound_bytes + VOLUME_COPIES_MAX * volume_bytes;
    node->has_exceeded = true;
}

static void node_turn(struct iso *iso, struct iso_node *node)
{
    uint32_t number = (uint32_t)(node - iso->nodes);
    (void)iso_charge(&node->account);
    tiering_turn(&iso->tiering, number, node->node, (struct tiering_harm){ 0 });
    int status = node_run_once(node->node);
    (void)iso_charge(NULL);
    if (status <= 0) {
        iso_report(iso, (struct iso_finding){ ISO_SETUP, number, NULL }, "it ended");
        sim_node_crash(node->machine, /* power_loss= */ false);
    }
    memory_check(iso, node);
}

/* The client that wants a turn first without news; NULL if none does before `until_ns`. */
static struct iso_conn *first_to_wake(struct iso *iso, uint64_t until_ns)
{
    struct iso_conn *first = NULL;
    for (uint32_t i = 0; i < iso->bystander_count + iso->culprit_count; i++) {
        struct iso_conn *conn = i < iso->bystander_count
                                    ? &iso->bystanders[i].conn
                                    : &iso->culprits[i - iso->bystander_count].conn;
        if (conn->wake_ns < until_ns) {
            until_ns = conn->wake_ns;
            first = conn;
        }
    }
    return first;
}

/* Runs the world until the time, or until the connection of iso_ask has news: then true. */
static bool run_until(struct iso *iso, uint64_t until_ns)
{
    struct iso_conn *sleeper = first_to_wake(iso, until_ns);
    for (struct sim_turn turn;;) {
        struct iso_conn *conn = sleeper;
        if (!sim_world_step(iso->world, sleeper != NULL ? sleeper->wake_ns : until_ns, &turn)) {
            if (sleeper == NULL) {
                return false;
            }
        } else if (turn.node != NULL) {
            node_turn(iso, sim_node_owner(turn.node));
            continue;
        } else {
            conn = sim_client_owner(turn.client);
        }
        if (conn->on_turn == NULL) {
            return true;
        }
        conn->on_turn(iso, conn);
        sleeper = first_to_wake(iso, until_ns);
    }
}

void iso_run(struct iso *iso, uint64_t duration_ms)
{
    bool has_news = run_until(iso, iso_now_ns(iso) + duration_ms * ISO_MS);
    ASSERT(!has_news);
}

bool iso_ask(struct iso *iso, struct iso_conn *conn, uint32_t replies)
{
    uint64_t until_ns = iso_now_ns(iso) + ASK_WITHIN_MS * ISO_MS;
    size_t at = 0;
    do {
        (void)iso_conn_flush(conn);
        (void)sim_client_recv(conn->client, &conn->in);
        for (size_t size; replies > 0 && (size = iso_reply_size(&conn->in, at)) > 0; replies--) {
            at += size;
        }
    } while (replies > 0 && !iso_conn_has_ended(conn) && run_until(iso, until_ns));
    *buffer_reserve(&conn->in, 1) = '\0';
    return replies == 0;
}

void iso_operate(struct iso *iso, uint32_t node, struct buffer *commands, uint32_t replies)
{
    struct iso_conn conn = { .out = *commands };
    iso_conn_open(iso, &conn, node);
    bool is_answered = iso_ask(iso, &conn, replies);
    const char *error = conn.in.data[0] == '-' ? conn.in.data : strstr(conn.in.data, "\n-");
    if (!is_answered || error != NULL) {
        iso_report(iso, (struct iso_finding){ ISO_SETUP, node, NULL }, "the operator got %.100s",
                   error != NULL ? error : "no reply");
    }
    *commands = conn.in;
    conn.in = (struct buffer){ 0 };
    iso_conn_close(&conn);
}

/* ── starting ────────────────────────────────────────────────────────────────────────────────── */

__attribute__((format(printf, 3, 4))) static void option(struct iso_node *node, const char *name,
                                                         const char *format, ...)
{
    char value[64];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(value, sizeof(value), format, arguments);
    va_end(arguments);
    struct buffer error = { 0 };
    enum config_id id = (enum config_id)config_option_find(slice_from(name));
    bool is_taken = config_assign(&node->config, id, SOURCE_FLAG, slice_from(value), &error);
    ASSERT(is_taken);
}

static void limits_configure(const struct iso_plan *plan, struct iso_node *node)
{
    if (plan->limits == ISO_CONTAINER) {
        node->account.container_bytes = (uint64_t)ISO_CONTAINER_MIB * ISO_MIB;
    } else if (plan->limits != ISO_CLIENT_LIMITS) {
        option(node, "maxmemory", "%dmb", ISO_MAXMEMORY_MIB);
    }
    if (plan->limits == ISO_ALL_LIMITS || plan->limits == ISO_CLIENT_LIMITS) {
        option(node, "maxmemory-clients", "%dmb", ISO_CLIENTS_MIB);
        option(node, "changes-backlog", "%dmb", ISO_OUTPUT_MIB); /* it is what consumers hold */
        option(node, "client-output-buffer-limit", "normal %dmb 0 0 pubsub %dmb 0 0",
               ISO_OUTPUT_MIB, ISO_OUTPUT_MIB);
    } else if (plan->limits == ISO_PUBSUB_LIMIT) {
        option(node, "client-output-buffer-limit", "pubsub %dmb 0 0", ISO_OUTPUT_MIB);
    }
    option(node, "maxmemory-policy", "%s", plan->policy);
}

static void configure(const struct iso_plan *plan, struct iso_node *node, uint32_t number)
{
    config_defaults(&node->config);
    option(node, "node-id", "node%u", number + 1);
    option(node, "host", "10.0.0.%u", number + 1);
    option(node, "data-dir", "/data");
    option(node, "insecure", "yes");
    option(node, "cluster-port", "8001");
    option(node, "partitions", "%d", ISO_TAGS);
    option(node, "groups", "%u", plan->groups);
    option(node, "appendfsync", "%s", plan->nodes == 1 ? "everysec" : "always");
    option(node, "aof-segment-size", "1mb");
    option(node, "request-timeout", "%d", ISO_REQUEST_TIMEOUT_MS);
    option(node, "ordered-pipelines", "%s", plan->is_ordered ? "yes" : "no");
    option(node, "strong-reads", "%s", strong_reads_word(plan->has_leases, plan->reads_locally));
    option(node, "chaos", "%s", plan->trouble->fault == ISO_SLOW_DISK ? "yes" : "no");
    if (number > 0) {
        option(node, "seed", "10.0.0.1:8001");
    }
    limits_configure(plan, node);
}

static void on_log_event(void *owner, const char *event, const struct log_field *field)
{
    struct iso_node *node = owner;
    node->overruns += strcmp(event, "client_overrun") == 0;
    if (!node->iso->is_traced) {
        return;
    }
    printf("%8" PRIu64 " ms %s %s", iso_now_ns(node->iso) / ISO_MS, sim_node_name(node->machine),
           event);
    for (; field->kind != LOG_FIELD_END; field++) {
        if (field->kind == LOG_FIELD_STR) {
            printf(" %s=%.*s", field->key, (int)field->text.size, field->text.data);
        } else if (field->kind != LOG_FIELD_SKIP) {
            printf(" %s=%" PRId64, field->key, (int64_t)field->number);
        }
    }
    printf("\n");
}

/* With maxmemory alone, only the node's memory bounds what subscribers hold in their first 200 ms
 * of silence (docs/operations/MEMORY.md).  Such a life gets a small machine. */
static bool has_burst(const struct iso_plan *plan)
{
    return plan->trouble->kind == ISO_SUBSCRIBER && !plan->is_paced &&
           plan->limits == ISO_MAXMEMORY_ALONE;
}

static void node_add(struct iso *iso, uint32_t number)
{
    struct iso_node *node = &iso->nodes[number];
    char name[16], error[512] = "";
    (void)snprintf(name, sizeof(name), "node%u", number + 1);
    node->iso = iso;
    node->machine = sim_node_new(iso->world, name);
    sim_node_owner_set(node->machine, node);
    configure(&iso->plan, node, number);
    tiering_boot(&iso->tiering, number, &node->config);
    struct log_options options = { .fd = -1, .tap = on_log_event, .tap_owner = node };
    int status = log_open(&options, &node->log);
    ASSERT(status == 0);
    node->io = iso_io_new(sim_node_boot(node->machine), &node->account);
    node->io = node->config.chaos ? io_chaos_new(node->io) : node->io;

    (void)iso_charge(&node->account);
    node->node = mem_zalloc(sizeof(*node->node));
    status = node_start(node->node, &node->config, node->io, node->log, error, sizeof(error));
    (void)iso_charge(NULL);
    ASSERT(status == 0);
    if (has_burst(&iso->plan)) {
        node->node->container.machine_bytes = (uint64_t)MACHINE_MIB * ISO_MIB;
    }
    io_wake(node->io);
}

/* The number after the first `prefix` that follows the field's name; 0 if there is none. */
static uint32_t field_of(const char *reply, const char *name, const char *prefix)
{
    const char *field = strstr(reply, name);
    const char *value = field != NULL ? strstr(field, prefix) : NULL;
    return value != NULL ? (uint32_t)strtoul(value + strlen(prefix), NULL, 10) : 0;
}

/* Asks a node where a key with this tag lies.  Returns its partition, or ISO_TAGS. */
static uint32_t route(struct iso *iso, struct iso_conn *conn, struct iso_tag *tag)
{
    conn->in.size = 0;
    iso_encode(&conn->out, tag->name, NULL, "ROUTE @1");
    if (!iso_ask(iso, conn, 1) || conn->in.data[0] != '*') {
        return ISO_TAGS;
    }
    const char *reply = conn->in.data;
    tag->leader = field_of(reply, "leader", "\nnode") - 1;
    tag->group = field_of(reply, "group", ":");
    tag->replicas = 0;
    for (const char *at = strstr(reply, "replicas"); (at = strstr(at + 1, "\nnode")) != NULL;) {
        tag->replicas |= 1u << (at[strlen("\nnode")] - '1');
    }
    return field_of(reply, "partition", ":");
}

/* Finds a tag for each partition, and its place.  False unless the cluster has its final shape. */
static bool tags_place(struct iso *iso)
{
    struct iso_conn conn = { 0 };
    uint32_t found = 0, groups = 0, holders = 0;
    bool is_whole = true;
    iso_conn_open(iso, &conn, iso->plan.nodes - 1);
    for (uint32_t i = 0; is_whole && found != (1u << ISO_TAGS) - 1; i++) {
        struct iso_tag tag = { 0 };
        (void)snprintf(tag.name, sizeof(tag.name), "{%u}", i % 1000);
        uint32_t partition = route(iso, &conn, &tag);
        is_whole = partition < ISO_TAGS && tag.leader < iso->plan.nodes &&
                   (uint32_t)__builtin_popcount(tag.replicas) == min_u64(iso->plan.nodes, 3);
        if (is_whole && !iso_has(found, partition)) {
            iso->tags[partition] = tag;
            found |= 1u << partition;
            groups |= 1u << tag.group;
            holders |= tag.replicas;
        }
    }
    iso_conn_close(&conn);
    return is_whole && holders == (1u << iso->plan.nodes) - 1 &&
           (iso->plan.nodes == 1 || (uint32_t)__builtin_popcount(groups) == iso->plan.groups);
}

bool iso_nodes_start(struct iso *iso)
{
    for (uint32_t i = 0; i < iso->plan.nodes; i++) {
        node_add(iso, i);
        iso_run(iso, 20);
    }
    struct iso_tag before[ISO_TAGS];
    for (uint32_t second = 0, unchanged = 0; second < FORM_WITHIN_S; second++) {
        iso_run(iso, 1000);
        memcpy(before, iso->tags, sizeof(before));
        bool is_same = tags_place(iso) && memcmp(before, iso->tags, sizeof(before)) == 0;
        unchanged = is_same ? unchanged + 1 : 0;
        if (unchanged == (iso->plan.groups > 1 ? AT_REST_AFTER_S : 1)) {
            return true;
        }
    }
    iso_report(iso, (struct iso_finding){ .symptom = ISO_SETUP }, "it does not come to rest");
    return false;
}

void iso_nodes_free(struct iso *iso)
{
    for (uint32_t i = 0; i < iso->plan.nodes; i++) {
        struct iso_node *node = &iso->nodes[i];
        if (sim_node_is_up(node->machine)) {
            sim_node_crash(node->machine, /* power_loss= */ false);
        }
        node_deinit(node->node);
        io_free(node->io);
        log_close(node->log);
        config_deinit(&node->config);
        mem_free(node->node);
    }
}

/* ── memory ──────────────────────────────────────────────────────────────────────────────────── */

enum {
    /* What is on its way between nodes belongs to no client: log entries that a replica or the disk
     * still needs, and the queues of links (PEER_*_QUEUE_BYTES_MAX). */
    IN_TRANSIT_MIB = 16,
    OVERSHOOT_MIB = 24, /* docs/operations/MEMORY.md: by so much a node may exceed maxmemory */
};

/* No limit counts the log entries that wait for a slow disk (MEMORY.md).  They are held for
 * the replicas, and in a buffer for the file that grows by doubling. */
static uint64_t backlog_bytes(const struct iso *iso)
{
    bool is_capped = iso->plan.limits == ISO_CONTAINER;
    return iso->plan.trouble->fault == ISO_SLOW_DISK && !is_capped
               ? 3 * (uint64_t)iso->plan.volume_bytes
               : 0;
}

static uint64_t bound_of(const struct iso *iso, const struct iso_node *node)
{
    if (has_burst(&iso->plan)) {
        return node->rest_bytes + (uint64_t)(MACHINE_MIB / 4 + IN_TRANSIT_MIB) * ISO_MIB;
    }
    switch (iso->plan.limits) {
    case ISO_ALL_LIMITS:
    case ISO_CLIENT_LIMITS:
        /* A buffer grows by doubling, and limits are applied at the end of a turn. */
        return node->rest_bytes +
               (uint64_t)(2 * ISO_CLIENTS_MIB + (iso->plan.nodes > 1 ? IN_TRANSIT_MIB : 4)) *
                   ISO_MIB;
    case ISO_MAXMEMORY_ALONE:
    case ISO_PUBSUB_LIMIT:
        return (uint64_t)(ISO_MAXMEMORY_MIB + OVERSHOOT_MIB) * ISO_MIB;
    case ISO_CONTAINER:
        break;
    }
    return node->account.container_bytes;
}

void iso_nodes_bound(struct iso *iso)
{
    for (uint32_t i = 0; i < iso->plan.nodes; i++) {
        struct iso_node *node = &iso->nodes[i];
        node->rest_bytes = node->account.bytes;
        node->account.peak_bytes = node->account.bytes;
        node->bound_bytes = bound_of(iso, node) + backlog_bytes(iso);
    }
}

/* ── faults ──────────────────────────────────────────────────────────────────────────────────── */

/* Blocks what the node sends to a set of others, and what they send to it. */
static void cut(struct iso *iso, uint32_t node, uint32_t others)
{
    for (uint32_t i = 0; i < iso->plan.nodes; i++) {
        if (i != node && iso_has(others, i)) {
            sim_net_block(iso->world, iso->nodes[node].machine, iso->nodes[i].machine, true);
            sim_net_block(iso->world, iso->nodes[i].machine, iso->nodes[node].machine, true);
        }
    }
}

static void disk_delay_set(struct iso *iso, uint32_t node, bool is_on)
{
    struct buffer command = { 0 };
    if (is_on) {
        iso_encode(&command, NULL, NULL, "FAULT DISK DELAY %u", iso->plan.disk_delay_ms);
    } else {
        iso_encode(&command, NULL, NULL, "FAULT CLEAR");
    }
    iso_operate(iso, node, &command, 1);
    buffer_free(&command);
}

/* Nodes that were killed stay down. */
void iso_fault_set(struct iso *iso, bool is_on)
{
    enum iso_fault fault = iso->plan.trouble->fault;
    for (uint32_t i = 0; i < iso->plan.nodes; i++) {
        if (!iso_has(iso->faulty, i)) {
            continue;
        }
        if (fault == ISO_SLOW_DISK) {
            disk_delay_set(iso, i, is_on);
        } else if (!is_on) {
            sim_net_heal(iso->world);
        } else if (fault == ISO_NO_MAJORITY && iso->plan.kills) {
            sim_node_crash(iso->nodes[i].machine, /* power_loss= */ false);
        } else {
            cut(iso, i, fault == ISO_LINK_CUT ? iso->faulty : UINT32_MAX);
        }
    }
}
