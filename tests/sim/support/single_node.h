/*
 * single_node.h — for tests: one whole node on a simulated machine, and a client that asks it.
 */
#pragma once

#include "base/assert.h"
#include "base/mem.h"
#include "chaos/faults.h"
#include "config/config.h"
#include "io/io_chaos.h"
#include "io/log.h"
#include "machine/io_sim.h"
#include "network/protocol/reply_check.h"
#include "node/node.h"

#include "../unit/test.h"

enum { PORT = 7001 };

static const uint64_t SECOND = UINT64_C(1000000000);

struct machine {
    struct sim_world *world;
    struct sim_node *node;
    struct io *io;
    struct node *minidb;
    struct config config;
    struct log *log; /* owned; NULL unless SIM_LOG is set */
    struct sim_client *client;
    struct buffer answer;
};

static inline void pass(struct machine *machine, uint64_t ns, bool until_answer);

static inline void start(struct machine *machine)
{
    char error[512] = "";
    machine->io = sim_node_boot(machine->node);
    machine->io = machine->config.chaos ? io_chaos_new(machine->io) : machine->io;
    int status = node_start(machine->minidb, &machine->config, machine->io, machine->log, error,
                            sizeof(error));
    if (status != 0) {
        (void)fprintf(stderr, "the node does not start: %s\n", error);
    }
    ASSERT(status == 0);
    io_wake(machine->io);
    machine->client = sim_client_connect(machine->world, machine->node, PORT, NULL);
    pass(machine, SECOND / 10, /* until_answer= */ false); /* it takes a moment */
}

static inline void stop(struct machine *machine)
{
    if (machine->config.chaos) { /* what the disk holds back would never end */
        (void)faults_clear(io_faults(machine->io));
        pass(machine, SECOND, /* until_answer= */ false);
    }
    sim_client_close(machine->client);
    if (sim_node_is_up(machine->node)) {
        sim_node_crash(machine->node, /* power_loss= */ false);
    }
    node_deinit(machine->minidb);
    io_free(machine->io);
}

static inline void option(struct machine *machine, const char *name, const char *value)
{
    struct buffer error = { 0 };
    int id = config_option_find(slice_from(name));
    CHECK(config_assign(&machine->config, (enum config_id)id, SOURCE_FLAG, slice_from(value),
                        &error));
}

/* Sets the wall clock, and makes the node go by it whatever the other members' clocks show. */
static inline void skew_clock(struct machine *machine, int64_t step_ms)
{
    option(machine, "clock-tolerance-ms", "0");
    sim_node_wall_step(machine->node, step_ms);
}

static inline void log_line(void *owner, const char *event, const struct log_field *fields)
{
    const struct machine *machine = owner;
    printf("%12.3f ms  %s %s", (double)sim_world_now_ns(machine->world) / 1e6,
           sim_node_name(machine->node), event);
    for (; fields->kind != LOG_FIELD_END; fields++) {
        if (fields->kind == LOG_FIELD_STR) {
            printf(" %s=%.*s", fields->key, (int)fields->text.size, fields->text.data);
        } else if (fields->kind != LOG_FIELD_SKIP) {
            printf(" %s=%" PRIu64, fields->key, fields->number);
        }
    }
    printf("\n");
}

/* Its node has not been started yet. */
static inline struct machine *machine_add(struct sim_world *world, const char *name)
{
    struct machine *machine = mem_zalloc(sizeof(*machine));
    machine->world = world;
    machine->node = sim_node_new(world, name);
    machine->minidb = mem_zalloc(sizeof(*machine->minidb));
    sim_node_owner_set(machine->node, machine);
    config_defaults(&machine->config);
    option(machine, "data-dir", "/data");
    option(machine, "groups", "auto"); /* a test with a fourth node means several groups */
    if (getenv("SIM_LOG") != NULL) {
        struct log_options options = { .fd = -1, .tap = log_line, .tap_owner = machine };
        CHECK_EQ(log_open(&options, &machine->log), 0);
    }
    return machine;
}

/* One that is stopped. */
static inline void machine_forget(struct machine *machine)
{
    log_close(machine->log);
    buffer_free(&machine->answer);
    config_deinit(&machine->config);
    mem_free(machine->minidb);
    mem_free(machine);
}

static inline void machine_remove(struct machine *machine)
{
    stop(machine);
    machine_forget(machine);
}

/* The same in a world of its own, and with `appendfsync everysec`. */
static inline struct machine *machine_make(uint64_t seed)
{
    struct sim_options calm = sim_options_calm();
    struct machine *machine = machine_add(sim_world_new(seed, &calm), "node1");
    option(machine, "appendfsync", "everysec");
    return machine;
}

static inline void machine_free(struct machine *machine)
{
    struct sim_world *world = machine->world;
    machine_remove(machine);
    sim_world_free(world);
}

static inline bool is_whole(struct buffer *answer)
{
    buffer_append(answer, "", 1); /* ends the text, and does not count */
    answer->size -= 1;
    return reply_value_size(buffer_slice(answer)) > 0 || strcmp(answer->data, "$-1\r\n") == 0;
}

/* Runs the world for so long, or until the client has an answer. */
static inline void pass(struct machine *machine, uint64_t ns, bool until_answer)
{
    uint64_t until_ns = sim_world_now_ns(machine->world) + ns;
    struct sim_turn turn;
    while (sim_world_step(machine->world, until_ns, &turn)) {
        if (turn.node != NULL) {
            const struct machine *running = sim_node_owner(turn.node);
            /* A process that is crashed within a file operation sees an error before it ends. */
            CHECK(node_run_once(running->minidb) > 0 || !sim_node_is_up(turn.node));
        } else {
            (void)sim_client_recv(machine->client, &machine->answer);
            if (until_answer && is_whole(&machine->answer)) {
                return;
            }
        }
    }
}

/* Sends a command of words; the answer is in machine->answer, NUL-terminated. */
static inline const char *ask_with(struct machine *machine, const char *const *words,
                                   uint32_t count, struct slice last)
{
    struct buffer out = { 0 };
    buffer_printf(&out, "*%u\r\n", count + (last.size > 0));
    for (uint32_t i = 0; i < count; i++) {
        buffer_printf(&out, "$%zu\r\n%s\r\n", strlen(words[i]), words[i]);
    }
    if (last.size > 0) {
        buffer_printf(&out, "$%zu\r\n", last.size);
        buffer_append_slice(&out, last);
        buffer_append_text(&out, "\r\n");
    }
    machine->answer.size = 0;
    CHECK_EQ(sim_client_send(machine->client, buffer_slice(&out)), out.size);
    buffer_free(&out);
    pass(machine, 20 * SECOND, /* until_answer= */ true);
    buffer_append(&machine->answer, "", 1);
    return machine->answer.data;
}

#define ASK(machine, ...)                                                                          \
    ask_with(machine, (const char *const[]){ __VA_ARGS__ },                                        \
             sizeof((const char *const[]){ __VA_ARGS__ }) / sizeof(char *), (struct slice){ 0 })

static inline int64_t number_of(const char *answer)
{
    CHECK_EQ(answer[0], ':');
    return strtoll(answer + 1, NULL, 10);
}
