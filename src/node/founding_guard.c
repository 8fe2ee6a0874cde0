/*
 * founding_guard.c — see founding_guard.h.  Order: the note of a refusal, listening, the decision.
 */
#include "node/founding_guard.h"

#include "base/compare.h"
#include "base/features.h"
#include "base/mem.h"
#include "base/version.h"
#include "control/loop/lifecycle.h"
#include "control/membership/join_wire.h"
#include "io/io.h"
#include "meta/members.h"
#include "network/peer/peers.h"
#include "storage/data_dir.h"

#include <errno.h>
#include <stdio.h>

enum {
    NS_PER_MS = 1000000,
    /* A member dials again within a second.  If the machine has only just come back, the attempt
     * that is under way may first take another second to time out. */
    LISTEN_MS = 2500,
    /* On loopback, a member dials a port without a listener again within 100 ms. */
    LISTEN_BRIEFLY_MS = 250,
    /* No turn counts for more than this, so that a pause of the process does not end the wait. */
    TURN_MS = 100,
    GREETER_BYTES = 256,
};

static const char NOTE_NAME[] = "cluster-exists";

/* ── the note of a refusal ───────────────────────────────────────────────────────────────────── */

/* Returns false if there is no note.  One that has lost its text counts all the same. */
static bool note_read(struct io *io, const char *path, char greeter[GREETER_BYTES])
{
    int64_t file = io_file_run(io, &(struct io_file_op){ .kind = IO_FILE_OPEN, .path = path });
    if (file < 0) {
        return false;
    }
    struct io_file_op op = {
        .kind = IO_FILE_READ, .file = (int)file, .data = greeter, .size = GREETER_BYTES - 1
    };
    if (io_file_run(io, &op) <= 0) {
        (void)snprintf(greeter, GREETER_BYTES, "a member of a cluster");
    }
    (void)io_file_run(io, &(struct io_file_op){ .kind = IO_FILE_CLOSE, .file = (int)file });
    return true;
}

static int64_t note_fill(struct io *io, const char *path, char *greeter)
{
    int64_t file = io_file_run(io, &(struct io_file_op){ .kind = IO_FILE_OPEN,
                                                         .path = path,
                                                         .flags = IO_FILE_RDWR | IO_FILE_CREATE });
    if (file < 0) {
        return file;
    }
    int64_t result = io_file_run(io, &(struct io_file_op){ .kind = IO_FILE_WRITE,
                                                           .flags = IO_FILE_THEN_SYNC,
                                                           .file = (int)file,
                                                           .data = greeter,
                                                           .size = strlen(greeter) });
    (void)io_file_run(io, &(struct io_file_op){ .kind = IO_FILE_CLOSE, .file = (int)file });
    return result;
}

/* A failure is not reported: where no note can be written, no cluster can be founded either. */
static void note_write(struct io *io, const char *dir, const char *path, char *greeter)
{
    struct data_dir_meta *meta = mem_alloc(sizeof(*meta));
    struct data_dir *opened = NULL;
    char detail[256];
    (void)data_dir_open(io, dir, /* read_only= */ false, meta, &opened, detail, sizeof(detail));
    if (opened != NULL) {
        (void)note_fill(io, path, greeter);
        (void)io_file_run(io, &(struct io_file_op){ .kind = IO_FILE_SYNC_DIR, .path = dir });
        data_dir_close(opened);
    }
    mem_free(meta);
}

/* ── listening ───────────────────────────────────────────────────────────────────────────────── */

/* The node presents itself as one that belongs to no cluster yet. */
static struct peers *peers_make(const struct config *config, struct io *io)
{
    struct peers_options options = {
        .self = { .number = members_number(config->node_id),
                  .incarnation = io_random(io) | 1,
                  .start = io_random(io) | 1,
                  .cluster_port = config_cluster_port(config),
                  .version_min = VERSION_OLDEST,
                  .version_max = VERSION_NEWEST,
                  .version = MINIDB_VERSION },
        .seed = io_random(io),
        .started_ns = io_clock_ns(io),
        .secret = config->cluster_secret,
    };
    (void)snprintf(options.self.node, sizeof(options.self.node), "%s", config->node_id);
    (void)snprintf(options.self.host, sizeof(options.self.host), "%s",
                   config_announce_host(config));
    return peers_new(io, &options);
}

static int listen_on_all(const struct config *config, struct peers *peers, struct buffer *error)
{
    uint16_t port = config_cluster_port(config);
    for (uint32_t i = 0; i < config->host.count; i++) {
        int status = peers_listen(peers, config->host.items[i], port);
        bool is_missing = status == -EADDRNOTAVAIL || status == -EAFNOSUPPORT;
        if (status < 0 && !(is_missing && config->host.is_optional[i])) {
            buffer_printf(error, "cannot listen on %s cluster port %u: %s", config->host.items[i],
                          port, strerror(-status));
            return status;
        }
    }
    return 0;
}

static void joiners_put_off(struct peers *peers)
{
    struct peer_event event;
    while (peers_next(peers, &event)) {
        if (event.channel == PEER_JOIN && event.kind == PEER_EVENT_FRAME) {
            (void)peers_frame_send(peers, event.link, PEER_FRAME_JOIN_LATER,
                                   slice_from("this node is about to found the cluster"));
            peers_close_after_flush(peers, event.link);
        }
    }
}

static void turn(struct io *io, struct peers *peers)
{
    io_wait(io, peers_has_work(peers) ? 0 : io_clock_ns(io) + (uint64_t)TURN_MS * NS_PER_MS / 2);
    struct io_event event;
    while (io_next(io, &event)) {
        if (event.kind != IO_EVENT_WAKE && peers_owns(peers, &event)) {
            peers_on_event(peers, &event);
            joiners_put_off(peers);
        }
    }
    peers_tick(peers, io_clock_ns(io));
    joiners_put_off(peers);
    peers_flush(peers);
}

/* Describes in `greeter` the first member that dials this node, if any does. */
static void greeting_await(struct io *io, struct peers *peers, uint64_t listen_ms,
                           const volatile sig_atomic_t *stops, char greeter[GREETER_BYTES])
{
    const struct peer_hello *hello = NULL;
    uint64_t waited_ns = 0;
    while (hello == NULL && *stops == 0 && waited_ns < listen_ms * NS_PER_MS) {
        uint64_t began_ns = io_clock_ns(io);
        turn(io, peers);
        hello = peers_foreigner(peers);
        waited_ns += min_u64(io_clock_ns(io) - began_ns, (uint64_t)TURN_MS * NS_PER_MS);
    }
    if (hello != NULL) {
        (void)snprintf(greeter, GREETER_BYTES, "node '%s' (%s port %u) of cluster %s", hello->node,
                       hello->host, hello->cluster_port, hello->cluster);
    }
}

static int listen_for_members(const struct config *config, struct io *io, struct log *log,
                              const volatile sig_atomic_t *stops, char greeter[GREETER_BYTES],
                              struct buffer *error)
{
    bool is_wanted = config_wants_cluster(config);
    struct peers *peers = peers_make(config, io);
    int status = listen_on_all(config, peers, error);
    if (status == 0 && !is_wanted && config_is_loopback(config_announce_host(config))) {
        greeting_await(io, peers, LISTEN_BRIEFLY_MS, stops, greeter);
    } else if (status == 0) {
        log_event(log, LOG_INFO, "founding_waits", LOG_U64("port", config_cluster_port(config)),
                  LOG_U64("ms", LISTEN_MS));
        (void)io_notify(io, "STATUS=listening for members of an existing cluster");
        greeting_await(io, peers, LISTEN_MS, stops, greeter);
    }
    peers_free(peers);
    /* A node that cannot listen has heard nothing, and must not take that for silence.  But a
     * standalone node runs without a cluster port that is taken. */
    return is_wanted ? status : 0;
}

/* Returns true if the node will open a cluster port that a cluster may know it by. */
static bool may_be_dialed(const struct config *config)
{
    return config_wants_cluster(config) ||
           (cluster_port_closed_reason(config) == NULL && config_cluster_port(config) != 0);
}

/* ── the decision ────────────────────────────────────────────────────────────────────────────── */

static int refuse(const struct config *config, char *greeter, struct buffer *error)
{
    /* The text is a stranger's, and goes to a terminal. */
    for (char *at = greeter; *at != '\0'; at++) {
        *at = *at >= ' ' && *at <= '~' ? *at : '?';
    }
    buffer_printf(error,
                  "%s is empty, but %s has dialed this address, so this node may have lost its "
                  "disk. To join that cluster, start with --seed and the address of a member. To "
                  "found a new cluster all the same, start once with --found-anyway yes",
                  config->data_dir, greeter);
    return -EEXIST;
}

int founding_guard(const struct config *config, struct io *io, struct log *log,
                   const volatile sig_atomic_t *stops, struct buffer *error)
{
    CLEANUP(buffer_free) struct buffer note = { 0 };
    buffer_printf(&note, "%s/%s", config->data_dir, NOTE_NAME);
    buffer_append_byte(&note, '\0');
    if (config->seed[0] != '\0' || config->found_anyway) {
        (void)io_file_run(io, &(struct io_file_op){ .kind = IO_FILE_UNLINK, .path = note.data });
        return 1;
    }
    char greeter[GREETER_BYTES] = "";
    if (note_read(io, note.data, greeter)) {
        return refuse(config, greeter, error);
    }
    if (!may_be_dialed(config)) {
        return 1;
    }
    int status = listen_for_members(config, io, log, stops, greeter, error);
    if (greeter[0] != '\0') {
        note_write(io, config->data_dir, note.data, greeter);
        return refuse(config, greeter, error);
    }
    return status < 0 ? status : *stops == 0;
}
