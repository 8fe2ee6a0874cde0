/*
 * redeliver_faults_test.c — workers empty three queues that have `redeliver`, while things happen.
 *
 * The judge knows only what clients have seen.  Every job whose push was acknowledged reaches a
 * worker.  One reaches two only after a failure, and only if it was handed out just before that.
 * And ten seconds after the last failure none is missing.  SIM_LIVES=100 runs so many lives.
 *
 * Other lives set no option, and use queues that the default covers.  There only nodes fail, and
 * clients also leave without a failure, as soon as they have read a job.
 */
#include "support/small_cluster.h"

#include "base/large_value_thresholds.h"
#include "support/tiering.h"

enum {
    WORKERS = 12,
    JOBS_MAX = 60000,
    BATCH = 8,
    STEP_MS = 5,
    JOB_MS = 300,
    EVENTS = 6,
    EVENT_MS = 3000,
    UNSETTLED_MS = 1000, /* a job that was handed out so long before a failure may come again */
};

/* A job is a number of six digits, and a queue has the numbers of one remainder. */
static const char *const pushes[] = { "RPUSH q:l", "SADD q:s", "ZADD q:z" };
static const char *const pops[] = {
    "BRPOP q:l 1\r\n",           "BLPOP other q:none q:l 1\r\n", "SPOP q:s 2\r\n",
    "BZPOPMIN q:none q:z 1\r\n", "LMPOP 2 q:none q:l LEFT\r\n",  "ZPOPMAX q:z\r\n",
};

static const char *const known_pushes[] = { "RPUSH queue:a", "LPUSH celery", "RPUSH rq:queue:a" };
static const char *const known_pops[ARRAY_COUNT(pops)] = {
    "BRPOP queue:a 1\r\n",
    "BLPOP other queue:none queue:a 1\r\n",
    "RPOP celery 2\r\n",
    "BLPOP rq:queue:none rq:queue:a 1\r\n",
    "LMPOP 2 celery queue:a LEFT\r\n",
    "LPOP rq:queue:a\r\n",
};

struct client {
    struct sim_client *link; /* NULL: not connected */
    const struct machine *at;
    struct buffer input;
    uint32_t owed;
    uint64_t rests_until_ms;
};

struct life {
    struct several nodes;
    struct prng prng;
    struct tiering tiering;
    struct client workers[WORKERS], producer;
    uint64_t now_ms;
    uint64_t failed_ms, healed_ms; /* of the last failure; 0: there was none */
    uint32_t sent, pushed;         /* batches */
    uint32_t handed_out, twice;
    bool is_pushing;
    bool is_by_default;
    struct job {
        uint64_t handed_out_ms; /* 0: never */
        bool may_repeat;
    } jobs[JOBS_MAX];
};

/* ── clients ─────────────────────────────────────────────────────────────────────────────────── */

static void client_drop(struct client *client)
{
    if (client->link != NULL) {
        sim_client_close(client->link);
    }
    buffer_free(&client->input);
    *client = (struct client){ 0 };
}

static void client_send(struct life *life, struct client *client, const char *text, uint32_t count)
{
    if (client->link == NULL) {
        const struct machine *at = life->nodes.machines[prng_below(&life->prng, life->nodes.count)];
        client->link = sim_client_connect(life->nodes.world, at->node, PORT, NULL);
        client->at = at;
    }
    client->owed = sim_client_send(client->link, slice_from(text)) > 0 ? count : 0;
}

/* Hands each whole reply to `take`, and drops a connection that has ended. */
static void client_read(struct life *life, struct client *client,
                        void (*take)(struct life *life, struct slice reply))
{
    if (client->link == NULL) {
        return;
    }
    (void)sim_client_recv(client->link, &client->input);
    while (client->input.size > 0) {
        struct slice input = buffer_slice(&client->input);
        size_t size = reply_begins(input, "$-1\r") ? 5 : reply_value_size(input);
        if (size == 0) {
            break;
        }
        take(life, slice_make(input.data, size));
        buffer_consume(&client->input, size);
        client->owed--;
    }
    if (sim_client_state(client->link) > SIM_CLIENT_OPEN) {
        client_drop(client);
    }
}

static bool is_failing(const struct life *life)
{
    return life->failed_ms > life->healed_ms;
}

static void take_jobs(struct life *life, struct slice reply)
{
    const char *end = reply.data + reply.size;
    for (const char *at = reply.data; (at = memmem(at, (size_t)(end - at), "$6\r\n", 4)) != NULL;) {
        at += 4;
        if (*at == 'c') {
            /* The key `celery` is as long as a job. */
            continue;
        }
        struct job *job = &life->jobs[strtoul(at, NULL, 10) % JOBS_MAX];
        CHECK(job->handed_out_ms == 0 || job->may_repeat);
        life->handed_out += job->handed_out_ms == 0;
        life->twice += job->handed_out_ms != 0;
        *job = (struct job){ .handed_out_ms = life->now_ms, .may_repeat = is_failing(life) };
    }
}

static void take_push(struct life *life, struct slice reply)
{
    life->pushed += reply.data[0] == ':';
}

/* A push is repeated under its number. */
static void producer_step(struct life *life)
{
    client_read(life, &life->producer, take_push);
    bool is_new = life->sent == life->pushed;
    bool has_more = life->is_pushing && (life->sent + 1) * BATCH <= JOBS_MAX &&
                    life->sent * BATCH < life->handed_out + 600;
    if (life->producer.owed > 0 || (is_new && !has_more)) {
        return;
    }
    struct buffer line = { 0 };
    uint32_t queue = life->pushed % 5 < 3 ? life->pushed % 5 : 0;
    life->sent = life->pushed + 1;
    buffer_printf(&line, "ONCE producer %u %s", life->sent,
                  (life->is_by_default ? known_pushes : pushes)[queue]);
    for (uint32_t i = 0; i < BATCH; i++) {
        buffer_printf(&line, "%s %06u", queue == 2 && !life->is_by_default ? " 1.5" : "",
                      life->pushed * BATCH + i);
    }
    buffer_append(&line, "\r\n", 3);
    client_send(life, &life->producer, line.data, 1);
    buffer_free(&line);
}

/* Every other worker pipelines two pops. */
static void worker_step(struct life *life, uint32_t nth)
{
    struct client *worker = &life->workers[nth];
    client_read(life, worker, take_jobs);
    if (life->is_by_default && worker->link != NULL && worker->owed == 0 &&
        prng_chance(&life->prng, 1, 200)) {
        client_drop(worker);
    }
    if (worker->owed == 0 && life->now_ms >= worker->rests_until_ms) {
        const char *pop = (life->is_by_default ? known_pops : pops)[nth % ARRAY_COUNT(pops)];
        bool is_twice = nth >= ARRAY_COUNT(pops);
        char lines[96];
        (void)snprintf(lines, sizeof(lines), "%s%s", pop, is_twice ? pop : "");
        client_send(life, worker, lines, is_twice ? 2 : 1);
        worker->rests_until_ms = life->now_ms + prng_below(&life->prng, JOB_MS);
    }
}

/* ── the world ───────────────────────────────────────────────────────────────────────────────── */

static uint32_t place_of(const struct life *life, const struct machine *machine)
{
    uint32_t number = 0;
    while (life->nodes.machines[number] != machine) {
        number++;
    }
    return number;
}

static bool goes_on(struct life *life, const struct machine *machine)
{
    tiering_turn(&life->tiering, place_of(life, machine), machine->minidb,
                 (struct tiering_harm){ 0 });
    return node_run_once(machine->minidb) > 0;
}

static void boot(struct life *life, struct machine *machine)
{
    char error[512] = "";
    tiering_boot(&life->tiering, place_of(life, machine), &machine->config);
    machine->io = sim_node_boot(machine->node);
    CHECK_EQ(node_start(machine->minidb, &machine->config, machine->io, machine->log, error,
                        sizeof(error)),
             0);
    io_wake(machine->io);
    machine->client = sim_client_connect(machine->world, machine->node, PORT, NULL);
}

/* A node that has stopped starts again at once.  Workers read as soon as something arrives. */
static void run_ms(struct life *life, uint64_t ms)
{
    struct sim_world *world = life->nodes.world;
    for (uint64_t end_ms = life->now_ms + ms; life->now_ms < end_ms; life->now_ms += STEP_MS) {
        producer_step(life);
        for (uint32_t i = 0; i < WORKERS; i++) {
            worker_step(life, i);
        }
        uint64_t until_ns = sim_world_now_ns(world) + STEP_MS * (SECOND / 1000);
        for (struct sim_turn turn; sim_world_step(world, until_ns, &turn);) {
            struct machine *machine = turn.node != NULL ? sim_node_owner(turn.node) : NULL;
            for (uint32_t i = 0; machine == NULL && i < WORKERS; i++) {
                client_read(life, &life->workers[i], take_jobs);
            }
            if (machine != NULL && !goes_on(life, machine)) {
                sim_client_close(machine->client);
                node_deinit(machine->minidb);
                sim_node_crash(machine->node, /* power_loss= */ false);
                io_free(machine->io);
                boot(life, machine);
            }
        }
    }
}

static void command(struct life *life, const struct machine *machine, const char *line)
{
    struct sim_client *admin = sim_client_connect(life->nodes.world, machine->node, PORT, NULL);
    run_ms(life, STEP_MS);
    CHECK_EQ(sim_client_send(admin, slice_from(line)), strlen(line));
    run_ms(life, EVENT_MS);
    sim_client_close(admin);
}

static struct machine *any_node(struct life *life)
{
    return life->nodes.machines[prng_below(&life->prng, life->nodes.count)];
}

/* What an operator does is no failure. */
static void change(struct life *life, uint32_t nth)
{
    static const char *const lines[] = { "FAILOVER\r\n", "CONFIG SET CLUSTER groups 8\r\n",
                                         "SAVE\r\n", "CONFIG SET CLUSTER groups 2\r\n" };
    if (nth % 3 == 1) {
        node_stop(any_node(life)->minidb);
        run_ms(life, EVENT_MS);
    } else {
        command(life, any_node(life), lines[prng_below(&life->prng, ARRAY_COUNT(lines))]);
    }
}

static void join(struct life *life)
{
    struct machine *machine = machine_add(life->nodes.world, "node4");
    const char *const options[] = { "node-id",       "node4",      "host",
                                    "10.0.0.4",      "insecure",   "yes",
                                    "cluster-port",  "8001",       "seed",
                                    "10.0.0.1:8001", "partitions", "16",
                                    "activedefrag",  "no" };
    for (size_t i = 0; i < ARRAY_COUNT(options); i += 2) {
        option(machine, options[i], options[i + 1]);
    }
    life->nodes.machines[life->nodes.count++] = machine;
    boot(life, machine);
}

static void crash(struct life *life, struct machine *machine)
{
    sim_node_crash(machine->node, /* power_loss= */ prng_chance(&life->prng, 1, 2));
    stop(machine);
}

/* Clients give up a connection that is silent.  Under the default they do so only at a node that
 * is cut off: a client that leaves a sound node may lose its job. */
static void fail(struct life *life)
{
    struct machine *victim = any_node(life);
    uint64_t kind = prng_below(&life->prng, life->is_by_default ? 3 : 4);
    life->failed_ms = life->now_ms;
    for (struct job *job = life->jobs; job < life->jobs + JOBS_MAX; job++) {
        job->may_repeat |= job->handed_out_ms + UNSETTLED_MS >= life->now_ms;
    }
    for (uint32_t i = 0; kind < 2 && i < life->nodes.count; i++) {
        if (kind == 0 || life->nodes.machines[i] == victim) {
            crash(life, life->nodes.machines[i]);
            boot(life, life->nodes.machines[i]);
        }
    }
    if (kind == 2) {
        cut_off(&life->nodes, victim);
    } else if (kind == 3) {
        sim_net_block(life->nodes.world, victim->node, NULL, true);
    }
    run_ms(life, 500 + prng_below(&life->prng, 7000));
    for (uint32_t i = 0; i < WORKERS; i++) {
        if (life->workers[i].owed > 0 &&
            (!life->is_by_default || (kind == 2 && life->workers[i].at == victim))) {
            client_drop(&life->workers[i]);
        }
    }
    client_drop(&life->producer);
    sim_net_heal(life->nodes.world);
    run_ms(life, EVENT_MS);
    life->healed_ms = life->now_ms;
}

/* The backlog is worked off meanwhile. */
static void check_all_handed_out(struct life *life)
{
    life->is_pushing = false;
    run_ms(life, 10000);
    for (uint32_t before = 0; before != life->handed_out; run_ms(life, 2 * JOB_MS)) {
        before = life->handed_out;
    }
    CHECK_EQ(life->handed_out, life->pushed * BATCH);
    life->is_pushing = true;
}

/* Returns how many jobs were put back and handed out again. */
static uint32_t live(uint64_t seed, bool is_alone, bool is_tiered, bool is_by_default)
{
    struct life *life = mem_zalloc(sizeof(*life));
    prng_init(&life->prng, seed);
    life->is_by_default = is_by_default;
    if (is_alone) {
        struct machine *alone = machine_make(seed);
        option(alone, "redeliver", is_by_default ? "" : "q:*");
        option(alone, "appendfsync", "always");
        start(alone);
        life->nodes = (struct several){ .world = alone->world, .count = 1, .machines = { alone } };
    } else {
        life->nodes = several_new(seed, 3);
        CHECK(
            is_by_default ||
            begins(ASK(life->nodes.first, "CONFIG", "SET", "CLUSTER", "redeliver", "q:*"), "+OK"));
        wait_ms(&life->nodes, 100);
    }
    if (is_tiered) {
        struct tiering_options sizes = { .room_bytes = 2 << 10, .unsaved_bytes = 16 << 10 };
        tiering_begin(&life->tiering, seed, sizes);
    }
    life->now_ms = 2 * UNSETTLED_MS;
    life->is_pushing = true;
    for (uint32_t i = 0; i < EVENTS; i++) {
        if (!is_alone && i == 2 && seed % 2 == 0) {
            join(life);
            run_ms(life, EVENT_MS);
        }
        change(life, i);
    }
    check_all_handed_out(life);
    for (uint32_t i = 0; i < EVENTS; i++) {
        if (!is_alone && i == 2 && seed % 2 == 1) {
            join(life);
        }
        run_ms(life, prng_below(&life->prng, 1000));
        fail(life);
        change(life, 3 * i);
    }
    check_all_handed_out(life);
    CHECK(life->handed_out > 3000);
    CHECK(!is_tiered || life->tiering.counts.loads > 0);
    uint32_t twice = life->twice;
    for (uint32_t i = 0; i < WORKERS; i++) {
        client_drop(&life->workers[i]);
    }
    client_drop(&life->producer);
    several_free(&life->nodes);
    mem_free(life);
    return twice;
}

static void live_all(bool is_by_default)
{
    const char *lives = getenv("SIM_LIVES");
    uint32_t twice = live(1, /* is_alone= */ true, /* is_tiered= */ false, is_by_default);
    for (uint64_t seed = 1; seed <= (lives != NULL ? strtoull(lives, NULL, 10) : 2); seed++) {
        if (lives != NULL) {
            printf("seed %" PRIu64 "\n", seed);
        }
        thresholds.travel_cost = seed % 4 < 2 ? 16 : 1 << 20;
        twice += live(seed, /* is_alone= */ false, /* is_tiered= */ (seed + seed / 4) % 2 == 0,
                      is_by_default);
    }
    CHECK(twice > 0);
}

TEST(no_job_is_lost_and_none_runs_twice_without_a_failure)
{
    live_all(/* is_by_default= */ false);
}

TEST(so_it_is_for_the_known_queues_with_no_option)
{
    live_all(/* is_by_default= */ true);
}

TEST_MAIN
