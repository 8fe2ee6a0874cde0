/*
 * io_chaos_test.c — a node whose io has faults talks to one without, on simulated machines: what is
 * sent arrives whole and in order whatever happens, late when it should be, and not while nothing
 * may pass.  Its disk is slow, broken or full.
 */
#include "io/io_chaos.h"

#include "base/buffer.h"
#include "base/mem.h"
#include "chaos/faults.h"
#include "machine/io_sim.h"
#include "test.h"

#include <errno.h>

enum { PORT = 7, OTHER = 22 };

static const uint64_t MS = 1000000;
static const uint64_t SECOND = 1000000000;

/* A program that listens, connects, and notes what it hears. */
struct program {
    struct io *io;
    struct io_socket *listener, *udp, *socket; /* socket: to or from the other */
    struct buffer heard, owed;
    unsigned packets, files;
    bool is_up;
};

struct world {
    struct sim_world *sim;
    struct sim_node *nodes[2];
    struct program programs[2]; /* the first has the faults */
    struct faults *faults;
};

static void flush(struct program *program)
{
    while (program->is_up && program->owed.size > 0) {
        int64_t sent = io_send(program->io, program->socket, buffer_slice(&program->owed));
        CHECK(sent >= 0);
        if (sent <= 0) {
            return;
        }
        buffer_consume(&program->owed, (size_t)sent);
    }
}

static void turn(struct program *program)
{
    struct io_event event;
    while (io_next(program->io, &event)) {
        if (event.kind == IO_EVENT_ACCEPT) {
            program->socket = event.socket;
            program->is_up = true;
            io_socket_own(program->io, event.socket, program);
            (void)io_toward(program->io, event.socket, program, OTHER);
        } else if (event.kind == IO_EVENT_CONNECT) {
            CHECK_EQ(event.result, 0);
            CHECK(!program->is_up);
            program->is_up = true;
        } else if (event.kind == IO_EVENT_RECV && event.result > 0) {
            CHECK(program->is_up);
            buffer_append(&program->heard, event.data, (size_t)event.result);
        } else if (event.kind == IO_EVENT_DATAGRAM) {
            program->packets++;
        } else if (event.kind == IO_EVENT_FILE) {
            program->files++;
        }
    }
    flush(program);
    io_wait(program->io, UINT64_MAX);
}

static void world_init(struct world *world)
{
    struct sim_options options = sim_options_calm();
    *world = (struct world){ .sim = sim_world_new(5, &options) };
    for (unsigned i = 0; i < 2; i++) {
        struct program *program = &world->programs[i];
        world->nodes[i] = sim_node_new(world->sim, i == 0 ? "a" : "b");
        program->io = sim_node_boot(world->nodes[i]);
        program->io = i == 0 ? io_chaos_new(program->io) : program->io;
        sim_node_owner_set(world->nodes[i], program);
        CHECK_EQ(io_listen(program->io, "0.0.0.0", PORT, program, &program->listener), 0);
        CHECK_EQ(io_datagram_open(program->io, "0.0.0.0", PORT, program, &program->udp), 0);
        io_wait(program->io, UINT64_MAX);
    }
    world->faults = io_faults(world->programs[0].io);
    CHECK(world->faults != NULL);
    CHECK(io_faults(world->programs[1].io) == NULL);
}

static void world_deinit(struct world *world)
{
    for (unsigned i = 0; i < 2; i++) {
        io_free(world->programs[i].io);
        buffer_free(&world->programs[i].heard);
        buffer_free(&world->programs[i].owed);
    }
    sim_world_free(world->sim);
}

static void run(struct world *world, uint64_t duration_ns)
{
    struct sim_turn whose;
    uint64_t until_ns = sim_world_now_ns(world->sim) + duration_ns;
    while (sim_world_step(world->sim, until_ns, &whose)) {
        turn(sim_node_owner(whose.node));
    }
}

/* Gives the node a turn although nothing has happened. */
static void nudge(struct world *world)
{
    turn(&world->programs[0]);
}

static void add(struct world *world, struct fault fault)
{
    CHECK(faults_add(world->faults, &fault, 100 * SECOND));
}

static void dial(struct world *world)
{
    struct program *a = &world->programs[0];
    CHECK_EQ(io_connect(a->io, "10.0.0.2", PORT, a, &a->socket), 0);
    (void)io_toward(a->io, a->socket, a, OTHER);
    nudge(world);
}

static void say(struct world *world, unsigned who, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        buffer_append_byte(&world->programs[who].owed, (char)(i * 7 + i / 251));
    }
    turn(&world->programs[who]);
}

/* All of it, and nothing else. */
static void check_heard(const struct world *world, unsigned who, size_t size)
{
    const struct buffer *heard = &world->programs[who].heard;
    CHECK_EQ(heard->size, size);
    for (size_t i = 0; i < heard->size && i < size; i++) {
        if (heard->data[i] != (char)(i * 7 + i / 251)) {
            FAIL("a byte is wrong");
            return;
        }
    }
}

TEST(without_faults_all_is_as_ever)
{
    struct world world;
    world_init(&world);
    dial(&world);
    run(&world, SECOND);
    say(&world, 0, 3000000);
    say(&world, 1, 500000);
    run(&world, 10 * SECOND);
    check_heard(&world, 1, 3000000);
    check_heard(&world, 0, 500000);
    world_deinit(&world);
}

TEST(late_bytes_arrive_whole)
{
    struct world world;
    world_init(&world);
    dial(&world);
    run(&world, SECOND);
    add(&world, (struct fault){ .kind = FAULT_DELAY, .delay_ms = 500, .jitter_ms = 300 });
    add(&world, (struct fault){ .kind = FAULT_DROP, .percent = 30 });
    say(&world, 0, 100);
    run(&world, 490 * MS);
    CHECK_EQ(world.programs[1].heard.size, 0);
    world.programs[1].heard.size = 0;
    run(&world, 30 * SECOND);
    check_heard(&world, 1, 100);
    world.programs[1].heard.size = 0;
    say(&world, 0, 5 * FAULT_HELD_BYTES_MAX); /* more than may wait: sends are short */
    CHECK(world.programs[0].owed.size >= 4 * FAULT_HELD_BYTES_MAX);
    run(&world, 90 * SECOND);
    check_heard(&world, 1, 5 * FAULT_HELD_BYTES_MAX);
    world_deinit(&world);
}

/* As a seed closes the connection after its welcome. */
TEST(late_bytes_outlive_their_connection)
{
    struct world world;
    world_init(&world);
    dial(&world);
    run(&world, SECOND);
    add(&world, (struct fault){ .kind = FAULT_DELAY, .delay_ms = 500 });
    say(&world, 0, 100);
    run(&world, 10 * MS);
    io_close(world.programs[0].io, world.programs[0].socket);
    world.programs[0].socket = NULL;
    run(&world, SECOND);
    check_heard(&world, 1, 100);
    world_deinit(&world);
}

/* As the standby sends during a long command. */
TEST(late_bytes_go_while_the_loop_is_away)
{
    struct world world;
    struct sim_turn whose;
    world_init(&world);
    dial(&world);
    run(&world, SECOND);
    add(&world, (struct fault){ .kind = FAULT_DELAY, .delay_ms = 150 });
    for (size_t sent = 1; sent <= 5; sent++) {
        struct program *sender = &world.programs[0];
        CHECK_EQ(io_send(sender->io, sender->socket, slice_from("x")), 1);
        uint64_t until_ns = sim_world_now_ns(world.sim) + 100 * MS;
        while (sim_world_step(world.sim, until_ns, &whose)) {
            CHECK(whose.node == world.nodes[1]);
            turn(&world.programs[1]);
        }
        CHECK_EQ(world.programs[1].heard.size, sent > 2 ? sent - 2 : 0);
    }
    world_deinit(&world);
}

TEST(a_partition_holds_back_and_heals)
{
    struct world world;
    world_init(&world);
    dial(&world);
    run(&world, SECOND);
    add(&world, (struct fault){ .kind = FAULT_PARTITION, .node = OTHER, .ways = FAULT_IN });
    nudge(&world);
    say(&world, 0, 1000);
    say(&world, 1, 2000);
    run(&world, SECOND);
    check_heard(&world, 1, 1000); /* one way only */
    CHECK_EQ(world.programs[0].heard.size, 0);
    CHECK_EQ(faults_heal(world.faults, OTHER), 1);
    add(&world, (struct fault){ .kind = FAULT_PARTITION, .node = OTHER, .ways = FAULT_OUT });
    world.programs[1].heard.size = 0;
    nudge(&world);
    say(&world, 0, 3000);
    run(&world, SECOND);
    check_heard(&world, 0, 2000);
    CHECK_EQ(world.programs[1].heard.size, 0);
    faults_clear(world.faults);
    nudge(&world);
    run(&world, SECOND);
    check_heard(&world, 1, 3000);
    world_deinit(&world);
}

TEST(no_connection_through_a_partition)
{
    struct world world;
    world_init(&world);
    add(&world, (struct fault){ .kind = FAULT_PARTITION, .node = 0, .ways = FAULT_IN });
    dial(&world);
    run(&world, 5 * SECOND);
    CHECK(!world.programs[0].is_up);
    say(&world, 1, 10);
    CHECK_EQ(faults_heal(world.faults, 0), 1);
    nudge(&world);
    run(&world, SECOND);
    CHECK(world.programs[0].is_up);
    check_heard(&world, 0, 10);
    world_deinit(&world);
}

TEST(packets_are_lost_or_late)
{
    struct world world;
    world_init(&world);
    struct program *a = &world.programs[0];
    add(&world, (struct fault){ .kind = FAULT_DELAY, .delay_ms = 800 });
    for (unsigned i = 0; i < 10; i++) {
        (void)io_toward(a->io, a->udp, NULL, OTHER);
        CHECK_EQ(io_datagram_send(a->io, a->udp, "10.0.0.2", PORT, slice_from("ping")), 0);
    }
    nudge(&world);
    run(&world, 790 * MS);
    CHECK_EQ(world.programs[1].packets, 0);
    run(&world, SECOND);
    CHECK_EQ(world.programs[1].packets, 10);
    add(&world, (struct fault){ .kind = FAULT_PARTITION, .node = OTHER, .ways = FAULT_OUT });
    (void)io_toward(a->io, a->udp, NULL, OTHER);
    CHECK_EQ(io_datagram_send(a->io, a->udp, "10.0.0.2", PORT, slice_from("ping")), 0);
    nudge(&world);
    run(&world, 5 * SECOND);
    CHECK_EQ(world.programs[1].packets, 10);
    CHECK(io_hears(a->io, OTHER));
    add(&world, (struct fault){ .kind = FAULT_PARTITION, .node = OTHER, .ways = FAULT_IN });
    CHECK(!io_hears(a->io, OTHER) && io_hears(a->io, OTHER + 1));
    world_deinit(&world);
}

static struct io_file_op opening(struct program *program, const char *path)
{
    return (struct io_file_op){
        .kind = IO_FILE_OPEN, .flags = IO_FILE_RDWR | IO_FILE_CREATE, .path = path, .owner = program
    };
}

TEST(a_slow_disk_is_as_slow_as_told)
{
    struct world world;
    world_init(&world);
    struct program *a = &world.programs[0];
    struct io_file_op op = opening(a, "file");
    add(&world, (struct fault){ .kind = FAULT_DISK_DELAY, .delay_ms = 3000 });
    io_file_submit(a->io, &op);
    nudge(&world);
    run(&world, 2900 * MS);
    CHECK_EQ(a->files, 0);
    run(&world, SECOND);
    CHECK_EQ(a->files, 1);
    CHECK(op.result >= 0);
    io_file_submit(a->io, &op);
    nudge(&world);
    run(&world, SECOND);
    CHECK_EQ(a->files, 1);
    faults_clear(world.faults); /* then it is over at once */
    nudge(&world);
    run(&world, SECOND);
    CHECK_EQ(a->files, 2);
    world_deinit(&world);
}

TEST(a_broken_disk_and_a_full_one)
{
    struct world world;
    world_init(&world);
    struct program *a = &world.programs[0];
    struct io_file_op op = opening(a, "file");
    CHECK(io_file_run(a->io, &op) >= 0);
    int file = (int)op.result;
    add(&world, (struct fault){ .kind = FAULT_DISK_FULL });
    CHECK_EQ(io_file_run(a->io, &op), -ENOSPC);
    op = (struct io_file_op){
        .kind = IO_FILE_WRITE, .file = file, .data = (char[]){ "x" }, .size = 1
    };
    CHECK_EQ(io_file_run(a->io, &op), 0); /* its place is there */
    op = (struct io_file_op){ .kind = IO_FILE_FREE_SPACE, .path = "." };
    CHECK_EQ(io_file_run(a->io, &op), 0);
    add(&world, (struct fault){ .kind = FAULT_DISK_ERROR });
    op = (struct io_file_op){ .kind = IO_FILE_SYNC, .file = file, .owner = a };
    io_file_submit(a->io, &op);
    nudge(&world);
    run(&world, SECOND);
    CHECK_EQ(a->files, 1);
    CHECK_EQ(op.result, -EIO);
    world_deinit(&world);
}

TEST(the_wall_clock_is_wrong_and_no_other)
{
    struct world world;
    world_init(&world);
    struct io *io = world.programs[0].io;
    uint64_t wall_ms = io_wall_ms(io);
    uint64_t clock_ns = io_clock_ns(io);
    add(&world, (struct fault){ .kind = FAULT_CLOCK, .clock_ms = -3600000 });
    CHECK_EQ(io_wall_ms(io), wall_ms - 3600000);
    CHECK_EQ(io_clock_ns(io), clock_ns);
    world_deinit(&world);
}

TEST_MAIN
