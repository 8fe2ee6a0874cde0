/*
 * blocking_pop_test.c — clients that wait for a list, while nodes are cut off, crash and stop
 * leading.
 *
 * Four nodes, so that one holds no replica.  The judge: every acknowledged job is handed out, and
 * none twice.  Some workers move their jobs to a list in another group, which has to have just
 * those.  The workers wait without a timeout, so a wake-up that is lost leaves a job behind.
 *
 * On three nodes most workers move their jobs within the group, so these pops follow their pushes.
 * A job that was moved and not handed out needs a worker who was told that he cannot know.
 *
 * In other lives the workers poll.  Who finds the list empty says that all jobs that were
 * acknowledged before he asked are taken: no pop that is sent after his answer may get one.
 */
#include "support/small_cluster.h"

#include "base/large_value_thresholds.h"

enum { WORKERS = 8, JOBS_MAX = 4000, FAULTS = 5, FAULT_MS = 1500, STEP_MS = 3, SEEDS = 3 };

enum polls { POLLS_NEVER, POLLS_BY_COMMAND, POLLS_BY_SCRIPT };

struct client {
    struct sim_client *link; /* NULL: not connected */
    struct buffer answer;
    bool is_waiting;
    uint32_t seq; /* of the request that is numbered next */
    uint32_t jobs;
    uint32_t pushed_before, gone_before; /* the queue's counts when it sent its request */
};

struct queue {
    struct several nodes;
    struct prng prng;
    struct client workers[WORKERS]; /* the first half numbers its pops */
    struct client producer;
    uint32_t pushed; /* all of them acknowledged: a push is repeated under its number */
    uint32_t gone;   /* so many of them a poll has found to be taken */
    enum polls polls;
    uint32_t unknown_pops, unknown_moves;
    uint8_t handed_out[JOBS_MAX];
    bool is_moved[JOBS_MAX];
};

static void client_send(struct queue *queue, struct client *client, uint32_t node, const char *line)
{
    if (client->link == NULL) {
        const struct machine *machine = queue->nodes.machines[node % queue->nodes.count];
        client->link = sim_client_connect(queue->nodes.world, machine->node, PORT, NULL);
    }
    client->answer.size = 0;
    client->is_waiting = sim_client_send(client->link, slice_from(line)) > 0;
}

/* NULL: none yet.  A connection that breaks is an error of unknown outcome. */
static const char *client_answer(struct client *client)
{
    if (client->link == NULL) {
        return NULL;
    }
    bool was_waiting = client->is_waiting;
    (void)sim_client_recv(client->link, &client->answer);
    if (was_waiting && client->answer.size > 0 && is_whole(&client->answer)) {
        client->is_waiting = false;
        return client->answer.data;
    }
    if (sim_client_state(client->link) <= SIM_CLIENT_OPEN) {
        return NULL;
    }
    sim_client_close(client->link);
    client->link = NULL;
    client->is_waiting = false;
    return was_waiting ? "-UNKNOWN" : NULL;
}

static void worker_step(struct queue *queue, uint32_t nth)
{
    bool is_one_group = queue->nodes.count < SEVERAL_MAX;
    bool moves = is_one_group ? nth > 0 : nth % 3 == 1;
    const char *popped = moves ? "$4\r\n" : "*2\r\n$1\r\nk\r\n$4\r\n";
    struct client *worker = &queue->workers[nth];
    bool is_numbered = nth < WORKERS / 2 && !is_one_group;
    const char *answer = client_answer(worker);
    if (answer != NULL && answer[0] == '-') {
        *(moves ? &queue->unknown_moves : &queue->unknown_pops) +=
            !is_numbered && strncmp(answer, "-UNKNOWN", 8) == 0;
    } else if (answer != NULL) {
        worker->seq++;
        if (strncmp(answer, popped, strlen(popped)) == 0) {
            size_t job = strtoul(answer + strlen(popped), NULL, 10) % JOBS_MAX;
            queue->handed_out[job]++;
            queue->is_moved[job] = moves;
            worker->jobs++;
        } else {
            CHECK(is_numbered && strcmp(answer + 1, "-1\r\n") == 0); /* another one was quicker */
        }
    }
    if (!worker->is_waiting) {
        char line[64];
        static const char move[] = "BLMOVE k done LEFT RIGHT 0\r\n";
        (void)snprintf(line, sizeof(line), "ONCE worker%u %u %s", nth, worker->seq + 1,
                       moves ? move : "BLPOP k 0\r\n");
        client_send(queue, worker, nth, is_numbered ? line : moves ? move : "BLPOP other k 0\r\n");
    }
}

static void poller_step(struct queue *queue, uint32_t nth)
{
    static const char script[] =
        "EVAL \"local ok, job = pcall(redis.call, 'LPOP', 'k') return ok and job\" 0\r\n";
    struct client *worker = &queue->workers[nth];
    const char *answer = client_answer(worker);
    const char *popped = answer != NULL ? strstr(answer, "$4\r\n") : NULL;
    if (answer != NULL && answer[0] == '-') {
        queue->unknown_pops += strncmp(answer, "-UNKNOWN", 8) == 0;
    } else if (popped != NULL) {
        size_t job = strtoul(popped + 4, NULL, 10) % JOBS_MAX;
        queue->handed_out[job]++;
        CHECK(job >= worker->gone_before);
    } else if (answer != NULL && worker->pushed_before > queue->gone) {
        queue->gone = worker->pushed_before;
    }
    if (!worker->is_waiting && prng_chance(&queue->prng, 1, 8)) {
        worker->pushed_before = queue->pushed;
        worker->gone_before = queue->gone;
        client_send(queue, worker, nth,
                    queue->polls == POLLS_BY_SCRIPT ? script
                    : nth < WORKERS / 2             ? "LPOP k\r\n"
                                                    : "LMPOP 1 k LEFT\r\n");
    }
}

static void producer_step(struct queue *queue, bool has_more)
{
    struct client *producer = &queue->producer;
    const char *answer = client_answer(producer);
    queue->pushed += answer != NULL && answer[0] == ':';
    bool is_new = producer->seq == queue->pushed;
    if (!producer->is_waiting && (!is_new || (has_more && queue->pushed < JOBS_MAX))) {
        char line[64];
        producer->seq = queue->pushed + 1;
        (void)snprintf(line, sizeof(line), "ONCE producer %u RPUSH k %04u\r\n", producer->seq,
                       queue->pushed);
        client_send(queue, producer, (uint32_t)prng_below(&queue->prng, SEVERAL_MAX), line);
    }
}

static void run_ms(struct queue *queue, uint32_t ms, bool has_more)
{
    for (uint32_t passed = 0; passed < ms; passed += STEP_MS) {
        if (passed % (4 * STEP_MS) == 0) {
            producer_step(queue, has_more);
        }
        for (uint32_t i = 0; i < WORKERS; i++) {
            (queue->polls != POLLS_NEVER ? poller_step : worker_step)(queue, i);
        }
        wait_ms(&queue->nodes, STEP_MS);
    }
}

/* The leader of the queue, or any node. */
static struct machine *victim_of(struct queue *queue)
{
    const struct several *nodes = &queue->nodes;
    for (uint32_t i = 0; i < nodes->count; i++) {
        if (replica_is_leader(replica_on(nodes, nodes->machines[i])) &&
            prng_chance(&queue->prng, 2, 3)) {
            return nodes->machines[i];
        }
    }
    return nodes->machines[prng_below(&queue->prng, nodes->count)];
}

static void suffer(struct queue *queue)
{
    struct machine *victim = victim_of(queue);
    if (prng_chance(&queue->prng, 1, 2)) {
        stop(victim);
        start(victim);
    } else {
        cut_off(&queue->nodes, victim);
    }
    /* Links end after three seconds of silence. */
    run_ms(queue, prng_chance(&queue->prng, 1, 2) ? FAULT_MS : 3 * FAULT_MS, /* has_more= */ true);
    sim_net_heal(queue->nodes.world);
    run_ms(queue, FAULT_MS, /* has_more= */ true);
}

static void client_free(struct client *client)
{
    if (client->link != NULL) {
        sim_client_close(client->link);
    }
    buffer_free(&client->answer);
}

/* While nothing fails the workers take turns, wherever they are. */
static void check_turns(struct queue *queue)
{
    uint32_t before = queue->pushed;
    for (uint32_t i = 0; i < WORKERS; i++) {
        queue->workers[i].jobs = 0;
    }
    run_ms(queue, FAULT_MS, /* has_more= */ true);
    CHECK(queue->pushed - before > 4 * WORKERS);
    for (uint32_t i = 0; i < WORKERS; i++) {
        CHECK(queue->workers[i].jobs + 2 >= (queue->pushed - before) / WORKERS);
    }
}

/* A move whose answer was lost is found here. */
static void check_moved(struct queue *queue)
{
    const struct keyspace *keyspace = &queue->nodes.machines[0]->minidb->shard.keyspace;
    CHECK(keyspace_partition(keyspace, slice_from("done")) != queue->nodes.partition);
    const char *at = ASK(queue->nodes.machines[0], "LRANGE", "done", "0", "-1");
    while ((at = strstr(at, "$4\r\n")) != NULL) {
        at += 4;
        size_t job = strtoul(at, NULL, 10) % JOBS_MAX;
        if (!queue->is_moved[job]) {
            queue->handed_out[job]++;
            CHECK(queue->unknown_moves-- > 0);
        }
        queue->is_moved[job] = false;
    }
    CHECK(memchr(queue->is_moved, true, JOBS_MAX) == NULL);
}

static void live(uint64_t seed, uint32_t nodes, enum polls polls)
{
    struct queue *queue = mem_zalloc(sizeof(*queue));
    queue->nodes = several_new(seed, nodes);
    queue->polls = polls;
    prng_init(&queue->prng, seed);
    if (polls == POLLS_NEVER) {
        check_turns(queue);
    }
    for (uint32_t i = 0; i < FAULTS; i++) {
        suffer(queue);
    }
    run_ms(queue, 8000, /* has_more= */ false);
    check_moved(queue);
    uint32_t missing = 0;
    for (uint32_t job = 0; job < JOBS_MAX; job++) {
        CHECK(queue->handed_out[job] <= (job < queue->pushed));
        missing += job < queue->pushed && queue->handed_out[job] == 0;
    }
    CHECK(queue->pushed > 300);
    CHECK(missing <= queue->unknown_pops);
    CHECK_EQ(number_of(ASK(queue->nodes.machines[0], "LLEN", "k")), 0);
    if (polls != POLLS_NEVER) {
        CHECK(queue->gone == queue->pushed && queue->nodes.first->minidb->shard.noop_writes > 100);
    } else {
        check_turns(queue);
    }
    for (uint32_t i = 0; i < WORKERS; i++) {
        client_free(&queue->workers[i]);
    }
    client_free(&queue->producer);
    several_free(&queue->nodes);
    mem_free(queue);
}

TEST(no_job_is_lost_or_handed_out_twice)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        live(seed, SEVERAL_MAX, POLLS_NEVER);
        live(seed, SEVERAL_MAX - 1, POLLS_NEVER);
    }
}

TEST(a_worker_that_polls_misses_no_job)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        live(seed, seed % 2 == 0 ? SEVERAL_MAX : SEVERAL_MAX - 1, POLLS_BY_COMMAND);
    }
}

/* Every call is tried as a read first. */
TEST(nor_does_one_that_polls_with_a_script)
{
    thresholds.script_rest_calls = 0;
    for (uint64_t seed = 2; seed <= 2 * SEEDS + 2; seed++) {
        live(seed, SEVERAL_MAX - 1, POLLS_BY_SCRIPT);
    }
}

/* It may have been replaced, and then the list is not empty. */
TEST(a_leader_that_is_cut_off_does_not_say_that_a_list_is_empty)
{
    struct several nodes =
        several_with(1, 3, (const char *const[]){ "strong-reads", "readindex", NULL });
    cut_off(&nodes, nodes.leader);
    CHECK(strncmp(ASK(nodes.leader, "BLPOP", "k", "0.01"), "-NOQUORUM ", 10) == 0);
    CHECK_EQ(number_of(ASK(nodes.first, "RPUSH", "k", "job")), 1);
    sim_net_heal(nodes.world);
    CHECK(strstr(ASK(nodes.leader, "BLPOP", "k", "0.01"), "job") != NULL);
    several_free(&nodes);
}

TEST(a_numbered_pop_that_is_sent_again_while_it_runs_gets_its_answer)
{
    struct several nodes = several_new(1, 3);
    struct slice line = slice_from("ONCE worker 1 BLPOP k 0\r\n");
    CHECK_EQ(number_of(ASK(nodes.leader, "RPUSH", "k", "job")), 1);
    CHECK_EQ(sim_client_send(nodes.first->client, line), line.size);
    CHECK(strstr(ASK(nodes.second, "ONCE", "worker", "1", "BLPOP", "k", "0"), "job") != NULL);
    nodes.first->answer.size = 0;
    pass(nodes.second, SECOND, /* until_answer= */ false);
    (void)sim_client_recv(nodes.first->client, &nodes.first->answer);
    CHECK(is_whole(&nodes.first->answer) && strstr(nodes.first->answer.data, "job") != NULL);
    several_free(&nodes);
}

/* ── a push and its pop ──────────────────────────────────────────────────────────────────────── */

static const char job_moved[] = "$3\r\njob\r\n";

static struct sim_client *waiter_at(struct machine *machine, const char *line)
{
    struct sim_client *waiter = sim_client_connect(machine->world, machine->node, PORT, NULL);
    pass(machine, SECOND / 100, /* until_answer= */ false);
    CHECK_EQ(sim_client_send(waiter, slice_from(line)), strlen(line));
    pass(machine, SECOND / 50, /* until_answer= */ false);
    return waiter;
}

/* All that has come since the last call. */
static bool has_got(struct sim_client *waiter, const char *wanted)
{
    struct buffer got = { 0 };
    (void)sim_client_recv(waiter, &got);
    bool has = slice_equal(buffer_slice(&got), slice_from(wanted));
    if (!has) {
        printf("the waiter has got \"%.*s\"\n", (int)got.size, got.size > 0 ? got.data : "");
    }
    buffer_free(&got);
    return has;
}

static uint64_t syncs_of(const struct machine *machine)
{
    return aof_stats(machine->minidb->shard.aof).syncs;
}

static uint64_t logged_by(const struct machine *machine)
{
    return aof_stats(machine->minidb->shard.aof).next_sequence;
}

struct wake {
    const char *wait, *writes, *answer;
    bool keeps_job;
};

/* What takes the job away again comes too late, as in Redis. */
static const struct wake wakes[] = {
    { "BLPOP other k 0\r\n", "RPUSH k job\r\nDEL k\r\n", "*2\r\n$1\r\nk\r\n$3\r\njob\r\n", false },
    { "BLMOVE k {k}done LEFT LEFT 0\r\n", "LPUSH k job\r\nDEL k\r\n", job_moved, true },
    { "BRPOPLPUSH k done 0\r\n", "LPUSH k job\r\nDEL k\r\n", job_moved, true },
    { "BRPOPLPUSH k {k}done 0\r\n", "MULTI\r\nLPUSH k job\r\nEXEC\r\n", job_moved, true },
    { "BZPOPMIN k 0\r\n", "EVAL \"redis.call('zadd', KEYS[1], 1, 'job')\" 1 k\r\nDEL k\r\n",
      "*3\r\n$1\r\nk\r\n$3\r\njob\r\n$1\r\n1\r\n", false },
    { "XREADGROUP GROUP g c BLOCK 0 STREAMS {k}s >\r\n", "XADD {k}s 1-1 a b\r\nDEL {k}s\r\n",
      "*1\r\n*2\r\n$4\r\n{k}s\r\n*1\r\n*2\r\n$3\r\n1-1\r\n*2\r\n$1\r\na\r\n$1\r\nb\r\n", true },
};

static void check_wakes(struct machine *leader, struct machine *producer, struct machine *worker)
{
    sim_world_options(leader->world)->segment_bytes_max = UINT32_MAX; /* the writes come together */
    for (const struct wake *wake = wakes; wake < wakes + ARRAY_COUNT(wakes); wake++) {
        if (worker != leader && !wake->keeps_job) {
            continue;
        }
        (void)ASK(leader, "XGROUP", "CREATE", "{k}s", "g", "$", "MKSTREAM");
        (void)ASK(leader, "XGROUP", "CREATECONSUMER", "{k}s", "g", "c");
        (void)ASK(producer, "SCRIPT", "LOAD", "redis.call('zadd', KEYS[1], 1, 'job')");
        struct sim_client *waiter = waiter_at(worker, wake->wait);
        /* Commit hints are written, and synced, at each full second. */
        pass(leader, SECOND - io_clock_ns(leader->io) % SECOND + SECOND / 10,
             /* until_answer= */ false);
        uint64_t before = syncs_of(leader);
        send_text(producer, wake->writes);
        (void)answers(producer, 20);
        CHECK(has_got(waiter, wake->answer));
        CHECK_EQ(syncs_of(leader) - before, 1);
        sim_client_close(waiter);
    }
}

TEST(a_push_and_the_pop_that_it_wakes_share_one_commit)
{
    struct machine *alone = machine_make(1);
    option(alone, "appendfsync", "always");
    start(alone);
    check_wakes(alone, alone, alone);
    machine_free(alone);
    struct several nodes = several_new(1, 3);
    check_wakes(nodes.leader, nodes.leader, nodes.leader);
    check_wakes(nodes.leader, nodes.first, nodes.leader);
    check_wakes(nodes.leader, nodes.leader, nodes.first);
    check_wakes(nodes.leader, nodes.second, nodes.first);
    several_free(&nodes);
}

TEST(a_pop_that_can_follow_its_push_overtakes_none_that_cannot)
{
    struct several nodes = several_new(1, 3);
    struct sim_client *first = waiter_at(nodes.first, "BLPOP k 0\r\n");
    struct sim_client *second = waiter_at(nodes.leader, "BLMOVE k done LEFT LEFT 0\r\n");
    struct sim_client *third = waiter_at(nodes.second, "BLMOVE k done LEFT LEFT 0\r\n");
    CHECK_EQ(number_of(ASK(nodes.leader, "RPUSH", "k", "one")), 1);
    wait_ms(&nodes, 20);
    CHECK(has_got(first, "*2\r\n$1\r\nk\r\n$3\r\none\r\n") && has_got(second, ""));
    CHECK_EQ(number_of(ASK(nodes.leader, "RPUSH", "k", "two", "job")), 2);
    wait_ms(&nodes, 20);
    CHECK(has_got(second, "$3\r\ntwo\r\n") && has_got(third, job_moved));
    sim_client_close(first);
    sim_client_close(second);
    sim_client_close(third);
    several_free(&nodes);
}

TEST(a_push_that_fails_ends_no_wait)
{
    struct several nodes = several_new(1, 3);
    for (uint32_t i = 0; i < nodes.count; i++) {
        struct sim_client *waiter = waiter_at(nodes.machines[i], "BRPOPLPUSH k {k}done 0\r\n");
        send_text(nodes.leader, "SET k text\r\nRPUSH k a\r\nDEL k\r\n");
        CHECK(strstr(answers(nodes.leader, 20), "-WRONGTYPE") != NULL);
        CHECK(has_got(waiter, ""));
        CHECK_EQ(number_of(ASK(nodes.leader, "RPUSH", "k", "job")), 1);
        wait_ms(&nodes, 20);
        CHECK(has_got(waiter, job_moved));
        sim_client_close(waiter);
    }
    several_free(&nodes);
}

/* ── standing pops ───────────────────────────────────────────────────────────────────────────── */

static const char move_job[] = "BLMOVE k done LEFT LEFT 0\r\n";

TEST(a_wait_that_is_ended_logs_nothing_and_pops_nothing_later)
{
    struct several nodes = several_new(1, 3);
    uint64_t before = logged_by(nodes.leader);
    CHECK(begins(ASK(nodes.first, "BLMOVE", "k", "done", "LEFT", "LEFT", "0.01"), "*-1\r\n"));
    sim_client_close(waiter_at(nodes.first, move_job));
    char id[24];
    (void)snprintf(id, sizeof(id), "%" PRId64, number_of(ASK(nodes.first, "CLIENT", "ID")));
    send_text(nodes.first, move_job);
    wait_ms(&nodes, 20);
    char unblock[48];
    (void)snprintf(unblock, sizeof(unblock), "CLIENT UNBLOCK %s\r\n", id);
    nodes.first->answer.size = 0;
    sim_client_close(waiter_at(nodes.first, unblock));
    CHECK(slice_equal(buffer_slice(&nodes.first->answer), slice_from("*-1\r\n")));
    CHECK_EQ(logged_by(nodes.leader), before);

    struct sim_client *paused = waiter_at(nodes.first, move_job);
    CHECK(begins(ASK(nodes.first, "CONFIG", "SET", "client-list", "node"), "+OK"));
    CHECK(begins(ASK(nodes.first, "CLIENT", "PAUSE", "1000", "WRITE"), "+OK"));
    wait_ms(&nodes, 20);
    CHECK_EQ(number_of(ASK(nodes.leader, "RPUSH", "k", "job")), 1);
    CHECK_EQ(number_of(ASK(nodes.leader, "LLEN", "k")), 1);
    wait_ms(&nodes, 2000);
    CHECK(has_got(paused, job_moved));
    sim_client_close(paused);
    several_free(&nodes);
}

TEST(a_standing_pop_is_answered_although_its_leader_dies_and_its_time_is_up)
{
    struct several nodes = several_new(1, 3);
    struct sim_client *waiter = waiter_at(nodes.first, "BLMOVE k done LEFT LEFT 0.1\r\n");
    block(&nodes, nodes.leader, nodes.first, true);
    CHECK_EQ(number_of(ASK(nodes.leader, "RPUSH", "k", "job", "next")), 2);
    CHECK_EQ(number_of(ASK(nodes.leader, "LLEN", "done")), 1);
    stop(nodes.leader);
    start(nodes.leader);
    wait_ms(&nodes, 8000);
    CHECK(has_got(waiter, job_moved));
    CHECK_EQ(number_of(ASK(nodes.first, "LLEN", "done")), 1);
    sim_client_close(waiter);
    several_free(&nodes);
}

/* Its node is cut off for longer than a request may take. */
TEST(nothing_is_moved_for_a_node_that_is_silent)
{
    struct several nodes = several_new(1, 3);
    struct sim_client *silent = waiter_at(nodes.first, move_job);
    struct sim_client *next = waiter_at(nodes.second, move_job);
    cut_off(&nodes, nodes.first);
    wait_ms(&nodes, 2 * BLOCK_GRANT_MS);
    CHECK_EQ(number_of(ASK(nodes.leader, "RPUSH", "k", "one")), 1);
    wait_ms(&nodes, 15000);
    CHECK(has_got(next, "$3\r\none\r\n") && has_got(silent, ""));
    sim_net_heal(nodes.world);
    wait_ms(&nodes, 3000);
    CHECK_EQ(number_of(ASK(nodes.leader, "RPUSH", "k", "job")), 1);
    wait_ms(&nodes, 20);
    CHECK(has_got(silent, job_moved));
    CHECK_EQ(number_of(ASK(nodes.leader, "LLEN", "done")), 2);
    sim_client_close(silent);
    sim_client_close(next);
    several_free(&nodes);
}

TEST(a_long_wait_keeps_no_other_pop_from_standing)
{
    struct several nodes = several_new(1, 3);
    struct sim_client *idle = waiter_at(nodes.first, "BLMOVE {k}idle done LEFT LEFT 0\r\n");
    for (uint32_t i = 0; i < SESSION_RESULTS_MAX + 10; i++) {
        send_text(nodes.first, move_job);
        wait_ms(&nodes, 5);
        send_text(nodes.leader, "RPUSH k job\r\nDEL k\r\n");
        (void)answers(nodes.leader, 20);
        CHECK(begins(answers(nodes.first, 0), job_moved));
    }
    CHECK_EQ(number_of(ASK(nodes.leader, "RPUSH", "{k}idle", "job")), 1);
    wait_ms(&nodes, 20);
    CHECK(has_got(idle, job_moved));
    sim_client_close(idle);
    several_free(&nodes);
}

TEST(a_job_that_is_too_long_for_an_outcome_is_fetched)
{
    struct several nodes = several_new(1, 3);
    size_t size = BLOCK_OUTCOME_BYTES_MAX + 1;
    char *job = memset(mem_alloc(size), 'j', size);
    send_text(nodes.first, "BRPOPLPUSH k {k}done 0\r\n");
    wait_ms(&nodes, 20);
    const char *const push[] = { "RPUSH", "k" };
    CHECK_EQ(number_of(ask_with(nodes.leader, push, 2, slice_make(job, size))), 1);
    CHECK_EQ(number_of(ASK(nodes.leader, "LLEN", "k")), 0);
    CHECK_EQ(strspn(answers(nodes.first, 100) + strlen("$65537\r\n"), "j"), size);
    mem_free(job);
    several_free(&nodes);
}

/* With and without an older pop of the same node, whose number holds the floor. */
TEST(replicas_do_not_keep_the_long_jobs_that_have_arrived)
{
    struct several nodes = several_new(1, 3);
    size_t size = 100 << 10; /* the eleventh makes a MiB */
    char *job = memset(mem_alloc(size), 'j', size);
    struct sim_client *idle = NULL;
    for (uint32_t i = 0; i <= 11; i++) {
        idle = i == 1 ? waiter_at(nodes.first, "BLMOVE {k}idle done LEFT LEFT 0\r\n") : idle;
        send_text(nodes.first, "BRPOPLPUSH k {k}done 0\r\n");
        wait_ms(&nodes, 20);
        const char *const push[] = { "RPUSH", "k" };
        CHECK_EQ(number_of(ask_with(nodes.leader, push, 2, slice_make(job, size))), 1);
        CHECK(strlen(answers(nodes.first, 200)) > size);
        uint64_t kept = nodes.second->minidb->shard.sessions[nodes.partition].long_bytes;
        CHECK_EQ(kept / size, i % 11);
    }
    CHECK_EQ(number_of(ASK(nodes.leader, "RPUSH", "{k}idle", "job")), 1);
    wait_ms(&nodes, 20);
    CHECK(has_got(idle, job_moved));
    sim_client_close(idle);
    mem_free(job);
    several_free(&nodes);
}

TEST_MAIN
