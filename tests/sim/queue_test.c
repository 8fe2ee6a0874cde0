/*
 * queue_test.c — clients that wait for a list, while nodes are cut off, crash and stop leading.
 *
 * Four nodes, so that one holds no replica.  The judge: every acknowledged job is handed out, and
 * none twice.  Some workers move their jobs to a list in another group, which has to have just
 * those.  The workers wait without a timeout, so a wake-up that is lost leaves a job behind.
 */
#include "several.h"

enum { WORKERS = 8, JOBS_MAX = 4000, FAULTS = 5, FAULT_MS = 1500, STEP_MS = 3, SEEDS = 3 };

struct client {
    struct sim_client *link; /* NULL: not connected */
    struct buffer answer;
    bool is_waiting;
    uint32_t seq; /* of the request that is numbered next */
    uint32_t jobs;
};

struct queue {
    struct several nodes;
    struct prng prng;
    struct client workers[WORKERS]; /* the first half numbers its pops */
    struct client producer;
    uint32_t pushed; /* all of them acknowledged: a push is repeated under its number */
    uint32_t unknown_pops;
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
    bool moves = nth % 3 == 1;
    const char *popped = moves ? "$4\r\n" : "*2\r\n$1\r\nk\r\n$4\r\n";
    struct client *worker = &queue->workers[nth];
    bool is_numbered = nth < WORKERS / 2;
    const char *answer = client_answer(worker);
    if (answer != NULL && answer[0] == '-') {
        queue->unknown_pops += !is_numbered && !moves && strncmp(answer, "-UNKNOWN", 8) == 0;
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
            worker_step(queue, i);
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
        }
        queue->is_moved[job] = false;
    }
    CHECK(memchr(queue->is_moved, true, JOBS_MAX) == NULL);
}

static void live(uint64_t seed)
{
    struct queue *queue = mem_zalloc(sizeof(*queue));
    queue->nodes = several_new(seed, SEVERAL_MAX);
    prng_init(&queue->prng, seed);
    check_turns(queue);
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
    check_turns(queue);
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
        live(seed);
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

TEST_MAIN
