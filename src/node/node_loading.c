/*
 * node_loading.c — see node_loading.h.
 */
#include "node/node_loading.h"

#include "answer/latency_trace.h"
#include "base/mem.h"
#include "io/io.h"
#include "io/linux/io_startup_load_threads.h"
#include "io/log.h"
#include "network/http/http.h"
#include "node/http_monitor.h"
#include "node/node.h"
#include "partition/recovery/recovery.h"

#include <stdio.h>

enum {
    NS_PER_MS = 1000000,
    TICK_MS = 100,
    /* The interval between two messages about the progress of loading. */
    WORD_MS = 2000,
    /* Each progress message asks the service manager to extend its start timeout by this long. */
    MANAGER_TIMEOUT_S = 60,
};

struct loading {
    /* The thread that loads the data, or NULL if no thread could be started. */
    struct io_thread *thread;
    struct io *io;
    /* The node's defragmentation state, which only the loading thread may use until it has
     * ended. */
    struct defrag *defrag;
    struct recovery *recovery;
    struct recovery_options options;
    struct recovery_result result;
    struct recovery_progress progress;
    /* The store into which the data is loaded.  Only the loading thread may use it until that
     * thread has ended. */
    struct shard shard;
    _Atomic(bool) has_ended;
    /* The result of loading, which is valid once `has_ended` is set. */
    int status;
    uint64_t began_ns, next_tick_ns, next_word_ns;
    /* True while clients are kept waiting instead of getting the error LOADING. */
    bool is_patient;
    char error[512];
};

/* ── beginning ───────────────────────────────────────────────────────────────────────────────── */

static void load(void *argument)
{
    struct loading *loading = argument;
    recovery_progress_begin(loading->io, loading->options.dir, &loading->progress);
    defrag_expect(loading->defrag, loading->progress.total_bytes);
    loading->status = recovery_load(loading->recovery);
    loading->has_ended = true;
    io_wake(loading->io);
}

static void thread_begin(struct node *node)
{
    struct loading *loading = mem_zalloc(sizeof(*loading));
    loading->io = node->io;
    loading->defrag = &node->defrag;
    loading->options = node_recovery_options(node);
    loading->options.progress = &loading->progress;
    loading->began_ns = io_clock_ns(node->io);
    loading->next_word_ns = loading->began_ns + (uint64_t)WORD_MS * NS_PER_MS;
    loading->is_patient = true;
    server_hold(node->server, true);
    shard_init(&loading->shard, node->io, node->shard.consensus->options.node,
               node->cluster.meta.partitions, node->cluster.meta.hash_seed, &node->meter);
    loading->recovery = recovery_begin(node->io, node->log, &loading->options, &loading->shard,
                                       &loading->result, loading->error, sizeof(loading->error));
    node->loading = loading;
    loading->thread = io_thread_begin(load, loading);
    if (loading->thread == NULL) {
        load(loading);
    }
}

int node_load_begin(struct node *node, char *error, size_t error_size)
{
    struct member self;
    int status = node_open_memory(node);
    status = status < 0 ? status : node_listen(node, error, error_size);
    if (status < 0) {
        return status;
    }
    /* The list of members starts with only this node, because the others are not known before
     * loading. */
    cluster_self(&node->cluster, &self);
    members_found(&node->cluster.members, &self);
    node->cluster.members.settings.values[SETTING_DATABASES] = node->cluster.meta.databases;
    snapshots_init(&node->snapshots, &node->shard, node->log, /* dir= */ NULL, /* identity= */ 0);
    node_open_pipeline(node);
    node->front.is_loading = true;
    thread_begin(node);
    return 0;
}

/* ── serving events while loading ────────────────────────────────────────────────────────────── */

struct load_progress node_load_progress(const struct node *node)
{
    const struct loading *loading = node->loading;
    struct load_progress out = {
        .done_bytes = loading->progress.done_bytes,
        .total_bytes = loading->progress.total_bytes,
        .left_s = -1,
    };
    /* The total is only an estimate: files are longer than their contents, and a file may have been
     * read in vain. */
    out.done_bytes = out.done_bytes < out.total_bytes ? out.done_bytes : out.total_bytes;
    double share = out.total_bytes > 0 ? (double)out.done_bytes / (double)out.total_bytes : 0;
    uint64_t passed_ns = io_clock_ns(node->io) - loading->began_ns;
    out.percent = (uint32_t)(100 * share);
    if (out.percent > 0) {
        out.left_s = (int64_t)((double)passed_ns / 1e9 * (1 - share) / share + 0.5);
    }
    return out;
}

static void tell(struct node *node)
{
    struct load_progress progress = node_load_progress(node);
    char left[48] = "";
    char state[128];
    if (progress.left_s >= 0) {
        (void)snprintf(left, sizeof(left), ", about %lld s left", (long long)progress.left_s);
    }
    log_event(node->log, LOG_INFO, "loading", LOG_U64("percent", progress.percent),
              LOG_U64("done_bytes", progress.done_bytes), LOG_U64("of_bytes", progress.total_bytes),
              progress.left_s >= 0 ? LOG_I64("left_s", progress.left_s) : LOG_SKIP);
    (void)snprintf(state, sizeof(state), "STATUS=loading: %u %%%s\nEXTEND_TIMEOUT_USEC=%u000000",
                   progress.percent, left, (unsigned)MANAGER_TIMEOUT_S);
    node_tell(node, state);
}

static void tick(struct node *node)
{
    struct loading *loading = node->loading;
    uint64_t now_ns = io_clock_ns(node->io);
    if (now_ns < loading->next_tick_ns) {
        return;
    }
    loading->next_tick_ns = now_ns + (uint64_t)TICK_MS * NS_PER_MS;
    server_tick(node->server, node->shard.now_ms);
    if (node->http != NULL) {
        http_tick(node->http, now_ns);
    }
    /* Refresh the memory figures for INFO only.  Memory limits are enforced after loading. */
    mem_stats_refresh();
    node->memory_used = mem_allocated_bytes();
    if (loading->is_patient &&
        now_ns >= loading->began_ns + (uint64_t)LOADING_HOLD_MS * NS_PER_MS) {
        loading->is_patient = false;
        server_hold(node->server, false);
    }
    if (now_ns >= loading->next_word_ns) {
        loading->next_word_ns = now_ns + (uint64_t)WORD_MS * NS_PER_MS;
        tell(node);
    }
}

static void handle_events(struct node *node)
{
    struct io_event event;
    while (io_next(node->io, &event)) {
        if (event.kind == IO_EVENT_WAKE) {
            continue;
        }
        if (server_owns(node->server, &event)) {
            struct conn *conn = server_on_event(node->server, &event);
            if (conn != NULL) {
                front_read(&node->dispatch, conn);
            }
        } else if (monitor_owns(node, &event)) {
            monitor_on_event(node, &event);
        }
    }
}

/* ── ending ──────────────────────────────────────────────────────────────────────────────────── */

static int take_loaded(struct node *node, struct loading *loading)
{
    struct shard *shard = &node->shard;
    int status = loading->status;
    int closed = aof_close(shard->aof);
    shard->aof = NULL;
    if (status == 0 && closed == 0) {
        shard_exchange(shard, &loading->shard);
        /* CONFIG SET may have changed `appendfsync` during loading. */
        loading->options.sync = node->config->appendfsync;
        status = recovery_open(loading->recovery, shard);
    }
    if (status < 0) {
        recovery_logs_drop(&loading->result);
    }
    recovery_end(loading->recovery);
    shard_deinit(&loading->shard);
    return status;
}

static int finish(struct node *node)
{
    struct loading *loading = node->loading;
    if (loading->thread != NULL) {
        io_thread_end(loading->thread);
    }
    int status = take_loaded(node, loading);
    if (status < 0) {
        (void)snprintf(node->error, sizeof(node->error), "%s", loading->error);
    }
    node->loading = NULL;
    node->front.is_loading = false;
    if (loading->is_patient) {
        server_hold(node->server, false);
    }
    status = node_loaded(node, status, &loading->result, node->error, sizeof(node->error));
    mem_free(loading);
    return status < 0 ? status : 1;
}

int node_load_run_once(struct node *node)
{
    shard_tick(&node->shard);
    handle_events(node);
    front_resume(&node->dispatch);
    struct conn *conn = NULL;
    while ((conn = server_next_resumable(node->server)) != NULL) {
        front_read(&node->dispatch, conn);
    }
    tick(node);
    server_flush(node->server);
    trace_sent(node->shard.answers.tracer, node->shard.now_ms);
    if (node->cluster.is_stopping) {
        return 0;
    }
    if (node->loading->has_ended) {
        return finish(node);
    }
    io_wait(node->io, server_has_work(node->server) ? 0 : node->loading->next_tick_ns);
    return 1;
}
