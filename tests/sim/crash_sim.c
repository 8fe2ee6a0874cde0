/*
 * crash_sim.c — a whole node on the simulated machine, crashed again and again.
 *
 * For each seed: a few clients send a random mix of writes over a pipelined connection each; the
 * node is crashed at a random operation (with or without power loss), restarted on what its disk
 * kept, now and then with another time on its clock, and every client's keys are read back and
 * compared with a model.
 *
 * Invariants, per client (its writes are ordered):
 *   prefix      what is there is the model's state after some first n of its writes
 *   durable     n covers every write acknowledged before the crash: with `always` through power
 *               loss too; with the other policies whenever the machine kept its power
 *   once        no write is applied twice (every reply equals the model's, values are unique)
 *   atomic      a write over several keys and partitions is there as a whole or not at all
 *   definite    a write answered with an error never shows
 *   starts      every restart succeeds, with no damage reported
 *   generations at the end a bit of one snapshot flips: the next start serves the same values, from
 *               the generation before and the log behind it
 *   whole end   then the newest log file loses its end: the next start refuses if what had been
 *               durable some seconds before is missing, and never if nothing durable is
 *
 * usage: crash_sim [first seed] [count]     prints one line to repeat a failure
 * SIM_LOG=1 in the environment prints the node's log.
 */
#include "base/assert.h"
#include "base/compare.h"
#include "base/mem.h"
#include "base/text.h"
#include "config/config.h"
#include "machine/io_sim.h"
#include "node/node.h"
#include "storage/kv/kv_entry.h"
#include "storage/wal/aof_reader.h"
#include "support/tiering.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    CLIENTS = 3,
    KEYS = 24,       /* of each client */
    OPS_MAX = 4096,  /* of each client between two crashes */
    WINDOW_MAX = 64, /* writes sent and not answered */
    CRASHES = 4,
    SNAPSHOTS_MAX = 64, /* two generations of 16 partitions, and some */
    PORT = 7001,
    SWITCHES_MAX = 5,      /* between accepting and refusing, that the checker tries */
    NOTED_MAX = 4096,      /* moments of a life */
    NOTED_AFTER_MS = 4500, /* the log must know by then what it had come to */
};

enum op_kind {
    OP_SET,
    OP_SET_EXPIRE,
    OP_DEL,
    OP_APPEND,
    OP_INCR,
    OP_MSET,
    OP_RENAME,
    OP_PERSIST,
    OP_KINDS
};
enum op_state { OP_SENT, OP_DONE, OP_REFUSED };

/* One write and what became of it. */
struct op {
    enum op_kind kind;
    enum op_state state;
    uint32_t keys[4];
    uint32_t keys_count;
    uint64_t unique;      /* makes its value unlike any other */
    uint32_t size;        /* of the value */
    uint32_t resumptions; /* of the node, when this was sent */
};

struct value {
    bool exists;
    uint64_t expire_ms;
    struct buffer text;
};

struct model {
    struct value values[KEYS];
};

struct client {
    uint32_t number;
    struct sim_client *socket;
    struct buffer in;
    struct buffer out; /* not yet taken by the network */
    struct op ops[OPS_MAX];
    uint32_t sent, answered;
    struct model model;    /* state before ops[0] */
    struct model expected; /* state after the ops answered so far: replies are checked against it */
};

/* How far the log had come at some moment. */
struct moment {
    uint64_t now_ns;
    uint64_t synced, written; /* records below */
};

struct run {
    uint64_t seed;
    struct prng prng;
    struct sim_world *world;
    struct sim_node *machine;
    struct io *io;
    struct node *node;
    struct log *log; /* NULL without SIM_LOG */
    struct config config;
    struct tiering tiering;
    struct client clients[CLIENTS];
    uint64_t unique;
    bool may_lose;       /* power loss under a relaxed policy happened */
    bool next_is_a_loss; /* a crash is planned, and it is a power loss */
    bool has_node;
    /* The node refuses writes for its disk, and has ceased to do that so many times. */
    bool is_refusing;
    uint32_t resumptions;
    struct moment moments[NOTED_MAX]; /* of the last life, one in ten milliseconds at most */
    uint32_t moments_count;
    const char *failure;
    char detail[512];
};

static void fail(struct run *run, const char *what)
{
    if (run->failure == NULL) {
        run->failure = what;
    }
}

/* ── the model ───────────────────────────────────────────────────────────────────────────────── */

static void value_set(struct value *value, struct slice text, uint64_t expire_ms)
{
    value->exists = true;
    value->expire_ms = expire_ms;
    value->text.size = 0;
    buffer_append_slice(&value->text, text);
}

static void model_copy(struct model *to, const struct model *from)
{
    for (uint32_t i = 0; i < KEYS; i++) {
        to->values[i].exists = from->values[i].exists;
        to->values[i].expire_ms = from->values[i].expire_ms;
        to->values[i].text.size = 0;
        buffer_append_slice(&to->values[i].text, buffer_slice(&from->values[i].text));
    }
}

static void model_free(struct model *model)
{
    for (uint32_t i = 0; i < KEYS; i++) {
        buffer_free(&model->values[i].text);
    }
}

/* A value that no other write has: digits first, so that INCR sometimes finds a number. */
static void op_value(const struct op *op, struct buffer *out)
{
    out->size = 0;
    buffer_printf(out, "%" PRIu64, op->unique);
    while (out->size < op->size) {
        char text[1 + TEXT_I64_BYTES_MAX] = "."; /* printf would take half of a life's time */
        size_t digits = text_from_u64(op->unique * 2654435761u + out->size, text + 1);
        buffer_append(out, text, 1 + digits);
    }
}

static bool model_incr(struct value *value)
{
    char text[32] = "";
    if (value->exists && (value->text.size == 0 || value->text.size > 18 ||
                          memchr(value->text.data, '.', value->text.size) != NULL)) {
        return false;
    }
    if (value->exists) {
        memcpy(text, value->text.data, value->text.size);
    }
    char next[32];
    (void)snprintf(next, sizeof(next), "%llu", strtoull(text, NULL, 10) + 1);
    value_set(value, slice_from(next), value->exists ? value->expire_ms : 0);
    return true;
}

/* Applies a write; writes the reply a server must give. */
static void model_apply(struct model *model, const struct op *op, struct buffer *reply)
{
    struct value *value = &model->values[op->keys[0]];
    struct buffer text = { 0 };
    reply->size = 0;
    op_value(op, &text);
    switch (op->kind) {
    case OP_SET:
        value_set(value, buffer_slice(&text), 0);
        buffer_append_text(reply, "+OK");
        break;
    case OP_SET_EXPIRE:
        value_set(value, buffer_slice(&text), 4000000000000u + op->unique);
        buffer_append_text(reply, "+OK");
        break;
    case OP_DEL: {
        uint32_t count = 0;
        for (uint32_t i = 0; i < op->keys_count; i++) {
            count += model->values[op->keys[i]].exists;
            model->values[op->keys[i]].exists = false;
        }
        buffer_printf(reply, ":%u", count);
        break;
    }
    case OP_APPEND:
        if (!value->exists) {
            value_set(value, (struct slice){ 0 }, 0);
        }
        buffer_append_slice(&value->text, buffer_slice(&text));
        buffer_printf(reply, ":%zu", value->text.size);
        break;
    case OP_INCR:
        if (model_incr(value)) {
            buffer_append_byte(reply, ':');
            buffer_append_slice(reply, buffer_slice(&value->text));
        } else {
            buffer_append_text(reply, "-ERR value is not an integer or out of range");
        }
        break;
    case OP_MSET:
        for (uint32_t i = 0; i < op->keys_count; i++) {
            value_set(&model->values[op->keys[i]], buffer_slice(&text), 0);
        }
        buffer_append_text(reply, "+OK");
        break;
    case OP_RENAME:
        if (!value->exists) {
            buffer_append_text(reply, "-ERR no such key");
        } else {
            if (op->keys[0] != op->keys[1]) {
                value_set(&model->values[op->keys[1]], buffer_slice(&value->text),
                          value->expire_ms);
                value->exists = false;
            }
            buffer_append_text(reply, "+OK");
        }
        break;
    case OP_PERSIST:
        buffer_append_text(reply, value->exists && value->expire_ms != 0 ? ":1" : ":0");
        value->expire_ms = 0;
        break;
    case OP_KINDS:
        UNREACHABLE();
    }
    buffer_free(&text);
}

/* ── clients ─────────────────────────────────────────────────────────────────────────────────── */

static void put_arg(struct buffer *out, struct slice arg)
{
    buffer_printf(out, "$%zu\r\n", arg.size);
    buffer_append_slice(out, arg);
    buffer_append_text(out, "\r\n");
}

static void put_text(struct buffer *out, const char *text)
{
    put_arg(out, slice_from(text));
}

static void put_key(struct buffer *out, const struct client *client, uint32_t key)
{
    char text[32];
    (void)snprintf(text, sizeof(text), "c%u-key-%u", client->number, key);
    put_text(out, text);
}

static void op_encode(const struct client *client, const struct op *op, struct buffer *out)
{
    static const char *const names[] = { "SET",  "SET",  "DEL",    "APPEND",
                                         "INCR", "MSET", "RENAME", "PERSIST" };
    struct buffer text = { 0 };
    op_value(op, &text);
    bool has_value = op->kind == OP_SET || op->kind == OP_SET_EXPIRE || op->kind == OP_APPEND;
    uint32_t args = 1 + op->keys_count * (op->kind == OP_MSET ? 2 : 1) + has_value +
                    (op->kind == OP_SET_EXPIRE ? 2 : 0);
    buffer_printf(out, "*%u\r\n", args);
    put_text(out, names[op->kind]);
    for (uint32_t i = 0; i < op->keys_count; i++) {
        put_key(out, client, op->keys[i]);
        if (op->kind == OP_MSET) {
            put_arg(out, buffer_slice(&text));
        }
    }
    if (has_value) {
        put_arg(out, buffer_slice(&text));
    }
    if (op->kind == OP_SET_EXPIRE) {
        char at[32];
        (void)snprintf(at, sizeof(at), "%" PRIu64, 4000000000000u + op->unique);
        put_text(out, "PXAT");
        put_text(out, at);
    }
    buffer_free(&text);
}

static void op_draw(struct run *run, struct op *op)
{
    struct prng *prng = &run->prng;
    *op = (struct op){
        .kind = (enum op_kind)prng_below(prng, OP_KINDS),
        .unique = ++run->unique,
        .keys_count = 1,
        .resumptions = run->resumptions,
        .size = (uint32_t)prng_below(prng, prng_chance(prng, 1, 50) ? 20000 : 200),
    };
    if (op->kind == OP_MSET || op->kind == OP_DEL) {
        op->keys_count = 1 + (uint32_t)prng_below(prng, 4);
    } else if (op->kind == OP_RENAME) {
        op->keys_count = 2;
    }
    for (uint32_t i = 0; i < op->keys_count; i++) {
        bool fresh = false;
        while (!fresh) { /* distinct keys, so that counts are plain */
            op->keys[i] = (uint32_t)prng_below(prng, KEYS);
            fresh = true;
            for (uint32_t k = 0; k < i; k++) {
                fresh = fresh && op->keys[k] != op->keys[i];
            }
        }
    }
}

static void client_push(struct client *client)
{
    size_t taken = sim_client_send(client->socket, buffer_slice(&client->out));
    buffer_consume(&client->out, taken);
}

/* Keeps the window filled. */
static void client_send(struct run *run, struct client *client)
{
    uint32_t window = 1 + (uint32_t)prng_below(&run->prng, WINDOW_MAX);
    while (client->sent < OPS_MAX && client->sent - client->answered < window) {
        struct op *op = &client->ops[client->sent++];
        op_draw(run, op);
        op_encode(client, op, &client->out);
    }
    client_push(client);
}

/* Takes one complete simple reply (a line); false when there is none. */
static bool take_line(struct client *client, struct buffer *line)
{
    char *end = client->in.size == 0 ? NULL : memchr(client->in.data, '\n', client->in.size);
    if (end == NULL) {
        return false;
    }
    size_t size = (size_t)(end - client->in.data) + 1;
    line->size = 0;
    buffer_append(line, client->in.data, size >= 2 ? size - 2 : 0);
    buffer_consume(&client->in, size);
    return true;
}

static bool is_refusal(struct slice line)
{
    return line.size > 8 && (memcmp(line.data, "-MISCONF", 8) == 0);
}

static void client_recv(struct run *run, struct client *client)
{
    struct buffer line = { 0 };
    struct buffer expected = { 0 };
    (void)sim_client_recv(client->socket, &client->in);
    while (take_line(client, &line)) {
        if (client->answered == client->sent) {
            fail(run, "a reply to nothing");
            break;
        }
        struct op *op = &client->ops[client->answered++];
        if (is_refusal(buffer_slice(&line))) {
            op->state = OP_REFUSED;
            continue;
        }
        op->state = OP_DONE;
        model_apply(&client->expected, op, &expected);
        if (!slice_equal(buffer_slice(&line), buffer_slice(&expected))) {
            (void)snprintf(run->detail, sizeof(run->detail), "op %d: got '%.*s', expected '%.*s'",
                           (int)op->kind, (int)line.size, line.data, (int)expected.size,
                           expected.data);
            fail(run, "a wrong reply");
            break;
        }
    }
    buffer_free(&line);
    buffer_free(&expected);
}

/* ── the node ────────────────────────────────────────────────────────────────────────────────── */

static void node_drop(struct run *run)
{
    if (run->has_node) {
        node_deinit(run->node);
        io_free(run->io);
        run->has_node = false;
    }
}

static void plan_crash(struct run *run, uint64_t operations, bool power_loss)
{
    sim_node_crash_after(run->machine, operations, power_loss);
    run->next_is_a_loss = power_loss;
}

static uint64_t later(const struct run *run, uint64_t ms)
{
    return sim_world_now_ns(run->world) + ms * 1000000;
}

static int node_begin(struct run *run, char *error, size_t error_size)
{
    tiering_boot(&run->tiering, 0, &run->config);
    run->has_node = true;
    return node_start(run->node, &run->config, run->io, run->log, error, error_size);
}

/* Boots until a start gets through (a start may itself be crashed or meet a full disk). */
static bool node_boot(struct run *run)
{
    char error[512] = "";
    for (uint32_t tries = 0; tries < 20; tries++) {
        run->io = sim_node_boot(run->machine);
        if (tries < 2 && prng_chance(&run->prng, 1, 4)) {
            bool power_loss = prng_chance(&run->prng, 1, 2);
            run->may_lose |= power_loss && run->config.appendfsync != AOF_SYNC_ALWAYS;
            plan_crash(run, 1 + prng_below(&run->prng, 60), power_loss);
        }
        int status = node_begin(run, error, sizeof(error));
        if (status == 0 && sim_node_is_up(run->machine)) {
            if (run->node->shard.damaged_count > 0) {
                fail(run, "damage reported after a mere crash");
            }
            return true;
        }
        if (sim_node_is_up(run->machine)) {
            sim_node_crash(run->machine, false);
        }
        node_drop(run);
        struct sim_turn turn;
        (void)sim_world_step(run->world, later(run, 1000), &turn); /* whoever restarts it waits */
    }
    (void)snprintf(run->detail, sizeof(run->detail), "%s", error);
    fail(run, "the node does not start");
    return false;
}

/* This start has no room for a segment, and perhaps none for the meta file. */
static void boot_on_full_disk(struct run *run)
{
    char error[512] = "";
    sim_disk_capacity_set(run->machine, 0);
    run->io = sim_node_boot(run->machine);
    if (node_begin(run, error, sizeof(error)) == 0 && run->node->shard.damaged_count > 0) {
        fail(run, "damage reported on a full disk");
    }
    bool power_loss = prng_chance(&run->prng, 1, 4);
    run->may_lose |= power_loss && run->config.appendfsync != AOF_SYNC_ALWAYS;
    sim_node_crash(run->machine, power_loss);
    node_drop(run);
}

static void moment_note(struct run *run)
{
    uint64_t now_ns = sim_world_now_ns(run->world);
    struct aof_stats stats = aof_stats(run->node->shard.aof);
    struct moment *last = run->moments_count > 0 ? &run->moments[run->moments_count - 1] : NULL;
    if (run->moments_count == NOTED_MAX || (last != NULL && now_ns < last->now_ns + 10000000)) {
        return;
    }
    run->moments[run->moments_count++] = (struct moment){
        .now_ns = now_ns,
        .synced = stats.synced_sequence,
        .written = stats.written_sequence,
    };
}

static void refusal_note(struct run *run)
{
    const struct shard *shard = &run->node->shard;
    bool is_refusing = aof_is_full(shard->aof) || tier_refuses_writes(shard->tier);
    run->resumptions += run->is_refusing && !is_refusing;
    run->is_refusing = is_refusing;
}

/* Runs the world until `until_ns`, or until the machine is down. */
static void pump(struct run *run, uint64_t until_ns, bool with_load)
{
    struct sim_turn turn;
    while (run->failure == NULL && sim_world_step(run->world, until_ns, &turn)) {
        if (turn.node != NULL) {
            tiering_turn(&run->tiering, 0, run->node, (struct tiering_harm){ 0 });
            int status = node_run_once(run->node);
            refusal_note(run);
            if (status <= 0 && sim_node_is_up(run->machine)) {
                sim_node_crash(run->machine, false); /* the program ended: the disk failed */
                run->next_is_a_loss = false;
            }
            if (!sim_node_is_up(run->machine)) {
                return;
            }
            moment_note(run);
            continue;
        }
        struct client *client = sim_client_owner(turn.client);
        client_recv(run, client);
        if (with_load) {
            client_send(run, client);
        } else {
            client_push(client);
        }
    }
}

static void clients_connect(struct run *run)
{
    for (uint32_t i = 0; i < CLIENTS; i++) {
        struct client *client = &run->clients[i];
        client->in.size = 0;
        client->out.size = 0;
        client->socket = sim_client_connect(run->world, run->machine, PORT, client);
    }
}

static void clients_close(struct run *run)
{
    for (uint32_t i = 0; i < CLIENTS; i++) {
        if (run->clients[i].socket != NULL) {
            sim_client_close(run->clients[i].socket);
            run->clients[i].socket = NULL;
        }
    }
}

/* ── reading back ────────────────────────────────────────────────────────────────────────────── */

/* Reads values straight from the node's keyspace (what a client would be told). */
static void read_actual(struct run *run, const struct client *client, struct model *out)
{
    struct keyspace *keyspace = &run->node->shard.keyspace;
    for (uint32_t i = 0; i < KEYS; i++) {
        char text[32];
        (void)snprintf(text, sizeof(text), "c%u-key-%u", client->number, i);
        struct slice key = slice_from(text);
        struct kv *kv = keyspace->partitions[keyspace_partition(keyspace, key)];
        const struct kv_entry *entry = kv_peek_head(kv, key, kv_hash(kv, key));
        struct kv_entry *read = NULL;
        if (entry != NULL && kv_entry_is_stub(entry)) {
            entry = read = tiering_read(run->node, kv, entry);
        }
        out->values[i].exists = entry != NULL && !kv_entry_is_gone(entry, run->node->shard.now_ms);
        if (out->values[i].exists) {
            struct kv_scratch scratch;
            value_set(&out->values[i], kv_entry_value(entry, &scratch), kv_entry_expire_ms(entry));
        }
        if (read != NULL) {
            kv_entry_free(read);
        }
    }
}

static bool model_equal(const struct model *a, const struct model *b)
{
    for (uint32_t i = 0; i < KEYS; i++) {
        const struct value *x = &a->values[i];
        const struct value *y = &b->values[i];
        if (x->exists != y->exists ||
            (x->exists && (x->expire_ms != y->expire_ms ||
                           !slice_equal(buffer_slice(&x->text), buffer_slice(&y->text))))) {
            return false;
        }
    }
    return true;
}

/* While the disk fails writes are refused, but for those that delete.  Of the last ones nobody has
 * heard.  Returns whether those from the n-th on lead from `start` to `actual`, if the node
 * switches between accepting and refusing at most so many times. */
static bool refusals_explain(const struct client *client, uint32_t n, const struct model *start,
                             bool is_refusing, uint32_t switches, const struct model *actual)
{
    struct model model = { 0 };
    struct buffer reply = { 0 };
    bool found = false;
    model_copy(&model, start);
    for (; n < client->sent && !found; n++) {
        if (!is_refusing || client->ops[n].kind == OP_DEL) {
            model_apply(&model, &client->ops[n], &reply);
            found = model_equal(&model, actual);
        }
        found = found || (switches > 0 && refusals_explain(client, n + 1, &model, !is_refusing,
                                                           switches - 1, actual));
    }
    model_free(&model);
    buffer_free(&reply);
    return found;
}

/* The same for all unanswered writes, from the client's model.  Deletions can end a refusal and the
 * next writes bring it back, so each resumption seen meanwhile allows two more switches. */
static bool unanswered_explain(const struct run *run, const struct client *client,
                               const struct model *actual)
{
    uint32_t n = client->answered;
    uint64_t most = min_u64(1 + 2 * (run->resumptions - client->ops[n].resumptions), SWITCHES_MAX);
    bool found = false;
    for (uint32_t switches = 1; switches <= most && !found; switches++) {
        found = refusals_explain(client, n, &client->model, false, switches, actual) ||
                refusals_explain(client, n, &client->model, true, switches - 1, actual);
    }
    return found;
}

/* Finds the n for which the model's state is the actual one, n between `least` and all sent. */
static void check_client(struct run *run, struct client *client)
{
    struct model actual = { 0 };
    struct buffer reply = { 0 };
    read_actual(run, client, &actual);
    uint32_t least = run->may_lose ? 0 : client->answered;
    bool found = false;
    for (uint32_t n = 0; n <= client->sent && !found; n++) {
        found = n >= least && model_equal(&client->model, &actual);
        if (!found && n == client->answered && n < client->sent) {
            found = unanswered_explain(run, client, &actual);
        }
        if (n < client->sent && client->ops[n].state != OP_REFUSED) {
            model_apply(&client->model, &client->ops[n], &reply);
        }
    }
    if (!found) {
        (void)snprintf(
            run->detail, sizeof(run->detail),
            "client %u: %u sent, %u answered: the keys are no prefix of at least %u writes",
            client->number, client->sent, client->answered, least);
        fail(run, "lost, doubled or torn writes");
    }
    model_copy(&client->model, &actual);
    model_copy(&client->expected, &actual);
    client->sent = 0;
    client->answered = 0;
    memset(client->ops, 0, sizeof(client->ops));
    model_free(&actual);
    buffer_free(&reply);
}

/* ── a run ───────────────────────────────────────────────────────────────────────────────────── */

static void configure(struct run *run)
{
    struct buffer error = { 0 };
    static const char *const policies[] = { "always", "everysec", "no" };
    char segment[32];
    (void)snprintf(segment, sizeof(segment), "%u", 65536u << prng_below(&run->prng, 3));
    struct slice pairs[] = {
        slice_from("activedefrag"),
        slice_from("no"), /* the allocator has no seed */
        slice_from("data-dir"),
        slice_from("/data"),
        slice_from("partitions"),
        slice_from("16"),
        slice_from("aof-segment-size"),
        slice_from(segment),
        slice_from("snapshot-log-size"),
        slice_from(prng_chance(&run->prng, 1, 2) ? "100kb" : "0"),
        slice_from("appendfsync"),
        slice_from(policies[prng_chance(&run->prng, 2, 3) ? 0 : 1 + prng_below(&run->prng, 2)]),
    };
    config_defaults(&run->config);
    for (size_t i = 0; i < ARRAY_COUNT(pairs); i += 2) {
        int id = config_option_find(pairs[i]);
        ASSERT(id >= 0);
        bool set = config_value_set(&run->config, (enum config_id)id, pairs[i + 1], &error);
        ASSERT(set);
    }
    buffer_free(&error);
}

static void draw_faults(struct run *run)
{
    struct sim_options *options = sim_world_options(run->world);
    struct prng *prng = &run->prng;
    options->full_ppm = prng_chance(prng, 1, 4) ? 20000 : 0;
    options->full_max_ns = 3000000000u;
    options->sync_error_ppm = prng_chance(prng, 1, 6) ? 5000 : 0;
    options->write_error_ppm = prng_chance(prng, 1, 8) ? 5000 : 0;
    options->disk_stall_ppm = prng_chance(prng, 1, 3) ? 20000 : 0;
    options->disk_stall_max_ns = 500000000u;
    options->short_send_ppm = prng_chance(prng, 1, 2) ? 100000 : 0;
    options->short_recv_ppm = prng_chance(prng, 1, 2) ? 100000 : 0;
}

static void crash_once(struct run *run)
{
    bool power_loss = prng_chance(&run->prng, 1, 2);
    uint64_t load_ms = 20 + prng_below(&run->prng, 3000);
    run->is_refusing = false;
    clients_connect(run);
    if (prng_chance(&run->prng, 2, 3)) {
        plan_crash(run, 1 + prng_below(&run->prng, 3000), power_loss);
    }
    if (prng_chance(&run->prng, 1, 3)) {
        pump(run, later(run, prng_below(&run->prng, 200)), true);
        if (sim_node_is_up(run->machine)) {
            (void)snapshots_start(&run->node->snapshots);
        }
    }
    if (sim_node_is_up(run->machine)) {
        pump(run, later(run, load_ms), true);
    }
    for (uint32_t i = 0; i < CLIENTS && run->failure == NULL; i++) {
        client_recv(run, &run->clients[i]); /* what had arrived before the crash counts */
    }
    if (sim_node_is_up(run->machine)) {
        sim_node_crash(run->machine, power_loss);
    } else {
        power_loss = run->next_is_a_loss; /* planned here, or for the start and not reached there */
    }
    bool syncs_fail = sim_world_options(run->world)->sync_error_ppm != 0;
    run->may_lose = run->config.appendfsync != AOF_SYNC_ALWAYS && (power_loss || syncs_fail);
    clients_close(run);
    node_drop(run);
    if (prng_chance(&run->prng, 1, 3)) { /* it was wrong before, or is now */
        sim_node_wall_step(run->machine, (int64_t)prng_below(&run->prng, 7200000) - 3600000);
    }
}

/* A bit of one snapshot flips while the node is down. */
static void snapshot_rots(struct run *run)
{
    struct buffer names = { 0 };
    struct buffer file = { 0 };
    const char *snapshots[SNAPSHOTS_MAX];
    uint32_t count = 0;
    (void)sim_disk_list(run->machine, "/data", SIM_DISK_CACHE, &names);
    for (size_t at = 0; at < names.size; at += strlen(names.data + at) + 1) {
        const char *name = names.data + at;
        bool is_snapshot = strncmp(name, "snap-", 5) == 0 && strstr(name, ".mdb") != NULL;
        if (is_snapshot && strstr(name, ".tmp") == NULL && count < SNAPSHOTS_MAX) {
            snapshots[count++] = name;
        }
    }
    if (count > 0) {
        char path[512];
        (void)snprintf(path, sizeof(path), "/data/%s", snapshots[prng_below(&run->prng, count)]);
        bool is_read = sim_disk_read(run->machine, path, SIM_DISK_CACHE, &file);
        ASSERT(is_read && file.size > 0);
        (void)sim_disk_flip(run->machine, path, prng_below(&run->prng, file.size * 8));
    }
    buffer_free(&names);
    buffer_free(&file);
}

/* The last start of a life: no write since the one before, and one snapshot is bad. */
static void restart_with_rot(struct run *run)
{
    sim_node_crash(run->machine, /* power_loss= */ false);
    node_drop(run);
    snapshot_rots(run);
    if (node_boot(run)) {
        for (uint32_t i = 0; i < CLIENTS; i++) {
            check_client(run, &run->clients[i]);
        }
    }
}

/* ── a log that loses its end ────────────────────────────────────────────────────────────────── */

/* Where the log's records stand, read before anything happened to it. */
struct truth {
    char file[32];       /* the newest one */
    uint64_t first_lost; /* sequence number, when it is cut at `cut_at`; of its end: nothing is */
    uint64_t cut_at;
};

/* Draws a place to cut the newest file at, and says which record is the first to go. */
static struct truth truth_draw(struct run *run)
{
    struct truth truth = { .cut_at = UINT64_MAX };
    uint64_t newest = 0, first = 0, bytes = 0, used = 0;
    for (unsigned pass = 0; pass < 2; pass++) {
        struct aof_reader *reader = NULL;
        struct aof_record record;
        int opened = aof_reader_open(run->io, "/data", 0, &reader);
        ASSERT(opened == 0);
        aof_reader_segment(reader, aof_reader_segments(reader) - 1, &newest, &first, &bytes);
        while (aof_reader_next(reader, &record) == AOF_READ_RECORD) {
            struct aof_position at = aof_reader_position(reader);
            uint64_t end = at.offset + 32 + record.body.size;
            used = at.segment == newest ? end : used;
            bool is_cut = at.segment == newest && end > truth.cut_at;
            truth.first_lost = is_cut && truth.first_lost == 0 ? record.sequence : truth.first_lost;
        }
        if (truth.first_lost == 0 && pass == 1) {
            truth.first_lost = aof_reader_end(reader)->next_sequence;
        }
        aof_reader_close(reader);
        uint64_t begin = 8192; /* of the records */
        truth.cut_at = pass == 0 ? begin + prng_below(&run->prng, used > begin ? used - begin : 1)
                                 : truth.cut_at;
    }
    (void)snprintf(truth.file, sizeof(truth.file), "/data/aof-%012" PRIu64 ".log", newest);
    return truth;
}

static void cut(struct run *run, const struct truth *truth)
{
    struct buffer file = { 0 };
    bool is_read = sim_disk_read(run->machine, truth->file, SIM_DISK_CACHE, &file);
    ASSERT(is_read && file.size >= truth->cut_at);
    if (prng_chance(&run->prng, 1, 2)) {
        memset(file.data + truth->cut_at, 0, file.size - truth->cut_at);
    } else {
        file.size = truth->cut_at;
    }
    sim_disk_write(run->machine, truth->file, buffer_slice(&file));
    buffer_free(&file);
}

/* What must be there after this crash, as of so long before it. */
static uint64_t durable_before(const struct run *run, uint64_t ms, bool power_loss)
{
    uint64_t now_ns = sim_world_now_ns(run->world);
    uint64_t sequence = 0;
    for (uint32_t i = 0; i < run->moments_count; i++) {
        const struct moment *moment = &run->moments[i];
        if (moment->now_ns + ms * 1000000 <= now_ns) {
            sequence = power_loss ? moment->synced : moment->written;
        }
    }
    return sequence;
}

/* The disk is sound but for this one thing, so that nothing else explains what is missing. */
static void lose_the_end(struct run *run)
{
    bool power_loss = prng_chance(&run->prng, 1, 2);
    run->moments_count = 0;
    clients_connect(run);
    pump(run, later(run, 1000 + prng_below(&run->prng, 9000)), true);
    clients_close(run);
    if (run->failure != NULL) {
        return;
    }
    struct aof_stats stats = aof_stats(run->node->shard.aof);
    uint64_t durable = power_loss ? stats.synced_sequence : stats.written_sequence;
    /* With `no` nothing syncs what the log notes of its syncs. */
    bool is_noted = !power_loss || run->config.appendfsync != AOF_SYNC_NO;
    uint64_t noted = is_noted ? durable_before(run, NOTED_AFTER_MS, power_loss) : 0;
    sim_node_crash(run->machine, power_loss);
    node_drop(run);
    run->io = sim_node_boot(run->machine);
    struct truth truth = truth_draw(run);
    cut(run, &truth);
    char error[512] = "";
    int status = node_begin(run, error, sizeof(error));
    (void)snprintf(run->detail, sizeof(run->detail),
                   "%s cut at %" PRIu64 ": from record %" PRIu64 " on; durable %" PRIu64
                   ", seconds before %" PRIu64 "; %.200s",
                   truth.file, truth.cut_at, truth.first_lost, durable, noted, error);
    if (status == 0 && truth.first_lost < noted) {
        fail(run, "the end of the log is gone, and the node starts without a word");
    }
    if (status < 0 && (truth.first_lost >= durable || strstr(error, "salvage") == NULL)) {
        fail(run, "nothing durable is missing, and the node does not start");
    }
    if (status < 0 && run->failure == NULL) {
        node_drop(run);
        run->io = sim_node_boot(run->machine);
        run->config.recover = RECOVER_SALVAGE;
        if (node_begin(run, error, sizeof(error)) < 0) {
            fail(run, "the node does not go on with what is left");
        }
    }
}

/* Seeds that once failed; run when none are named.  They stay the lives they were. */
static const uint64_t found_seeds[] = { 835, 1078, 1300287 };

static void plan_tiering(struct run *run)
{
    bool is_drawn = tiering_is_drawn(run->seed);
    for (size_t i = 0; i < ARRAY_COUNT(found_seeds); i++) {
        is_drawn &= found_seeds[i] != run->seed;
    }
    if (is_drawn) {
        struct tiering_options sizes = { .room_bytes = 64 << 10, .unsaved_bytes = 4 << 10 };
        tiering_begin(&run->tiering, run->seed, sizes);
    }
}

/* One seed; *out_hash is the fingerprint of everything that happened. */
static bool run_seed(uint64_t seed, struct tiering_counts *sum, uint64_t *out_hash)
{
    struct run *run = mem_zalloc(sizeof(*run));
    run->seed = seed;
    run->node = mem_zalloc(sizeof(*run->node));
    prng_init(&run->prng, seed);
    struct sim_options calm = sim_options_calm();
    run->world = sim_world_new(seed, &calm);
    run->machine = sim_node_new(run->world, "node1");
    if (getenv("SIM_LOG") != NULL) {
        int opened = log_open(&(struct log_options){ .fd = STDERR_FILENO }, &run->log);
        ASSERT(opened == 0);
    }
    configure(run);
    plan_tiering(run);
    for (uint32_t i = 0; i < CLIENTS; i++) {
        run->clients[i].number = i;
    }
    bool up = node_boot(run);
    for (uint32_t i = 0; up && i < CRASHES && run->failure == NULL; i++) {
        draw_faults(run);
        crash_once(run);
        *sim_world_options(run->world) = calm;
        if (seed % 4 == 1) {
            boot_on_full_disk(run);
        }
        sim_disk_capacity_set(run->machine, UINT64_MAX);
        up = run->failure == NULL && node_boot(run);
        for (uint32_t k = 0; up && k < CLIENTS; k++) {
            check_client(run, &run->clients[k]);
        }
    }
    if (up && run->failure == NULL) {
        restart_with_rot(run);
    }
    if (up && run->failure == NULL) {
        lose_the_end(run);
    }
    if (run->failure != NULL) {
        printf("FAIL seed %" PRIu64 " (appendfsync %d): %s: %s\n  repeat: crash_sim %" PRIu64
               " 1\n",
               seed, (int)run->config.appendfsync, run->failure, run->detail, seed);
    }
    bool ok = run->failure == NULL;
    tiering_counts_add(sum, &run->tiering.counts);
    *out_hash = sim_trace_hash(run->world);
    if (run->has_node && sim_node_is_up(run->machine)) {
        sim_node_crash(run->machine, false);
    }
    node_drop(run);
    for (uint32_t i = 0; i < CLIENTS; i++) {
        model_free(&run->clients[i].model);
        model_free(&run->clients[i].expected);
        buffer_free(&run->clients[i].in);
        buffer_free(&run->clients[i].out);
    }
    log_close(run->log);
    sim_world_free(run->world);
    config_deinit(&run->config);
    mem_free(run->node);
    mem_free(run);
    return ok;
}

int main(int argc, char **argv)
{
    uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 10) : 1;
    uint64_t count = argc > 2 ? strtoull(argv[2], NULL, 10) : 200;
    uint64_t passed = 0;
    uint64_t failed = 0;
    uint64_t hash = 0;
    struct tiering_counts tiering = { 0 };
    for (size_t i = 0; first == 1 && count > 1 && i < ARRAY_COUNT(found_seeds); i++) {
        *(run_seed(found_seeds[i], &tiering, &hash) ? &passed : &failed) += 1;
    }
    for (uint64_t seed = first; seed < first + count && failed < 5; seed++) {
        *(run_seed(seed, &tiering, &hash) ? &passed : &failed) += 1;
        (void)fflush(stdout);
        if (isatty(STDERR_FILENO) && seed % 100 == 0) {
            (void)fprintf(stderr, "\r%" PRIu64 " of %" PRIu64 " seeds", seed - first + 1, count);
        }
    }
    uint64_t again = 0;
    (void)run_seed(first + count - 1, &(struct tiering_counts){ 0 }, &again);
    if (failed == 0 && again != hash) {
        printf("FAIL seed %" PRIu64 " gave two different runs\n", first + count - 1);
        failed++;
    }
    failed += !tiering_report(&tiering);
    printf("crash_sim: %" PRIu64 " passed, %" PRIu64 " failed\n", passed, failed);
    return failed > 0;
}
