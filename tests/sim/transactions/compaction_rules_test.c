/*
 * compaction_rules_test.c — clients add samples to series with rules, while nodes crash or are cut
 * off, and groups split and merge.
 *
 * Each round has a *steady* source, whose rule exists all along, and a *raced* one, which gets its
 * rule amid the writes.  A destination has to equal the sums of its source's samples at any
 * instant. The steady source has each acknowledged sample once, and none that was refused.
 * SIM_LIVES=100 runs so many lives.
 */
#include "support/small_cluster.h"

#include <stdarg.h>

enum { CLIENTS = 5, ROUNDS = 6, STEPS = 120, TIMES = 1 << 14, BUCKET = 3, OWED_MAX = 32 };

enum fate { UNSENT, IN_DOUBT, ACKNOWLEDGED, REFUSED };
enum question { OTHER, ADD, CLOSED_BUCKET, COMPARISON };
enum linking { BY_RESTORE, BY_COPY, BY_MOVE, BY_TRANSACTION, BY_SCRIPT };
enum { LINKINGS = BY_SCRIPT + 1 };

struct client {
    struct sim_client *link; /* NULL: not connected */
    const struct machine *at;
    /* Its machine has lost power, and so may never end the connection. */
    bool is_stranded;
    struct buffer input, output;
    struct owed {
        enum question question;
        uint32_t time;
    } owed[OWED_MAX];
    uint32_t sent, answered;
};

struct life {
    struct several nodes;
    struct prng prng;
    struct client clients[CLIENTS];
    uint32_t round, acknowledged, linked;
    /* The rest belongs to the round. */
    char steady[16], sums[16], raced[16], raced_sums[16];
    enum linking linking;
    bool is_linking_sent;
    struct buffer dump;
    uint32_t time, raced_time, numbered_time;
    enum fate fates[TIMES];
};

/* ── brute force ─────────────────────────────────────────────────────────────────────────────── */

/* Takes a range from a reply, and adds each value to the start of its bucket. */
static void range_take(const char **at, uint32_t bucket, int sums[TIMES])
{
    char *end = NULL;
    CHECK(begins(*at, "*"));
    for (long count = strtol(*at + 1, &end, 10); count > 0; count--) {
        long time = strtol(end + strlen("\r\n*2\r\n:"), &end, 10);
        ASSERT(time >= 0 && time < TIMES);
        sums[time - time % bucket] += (int)strtol(end + strlen("\r\n+"), &end, 10);
    }
    *at = end + strlen("\r\n");
}

#define COMPARISON_OF "EXEC 4 TS.RANGE %s - + 5 TS.RANGE %s - + LATEST"

static void compare(const char *reply)
{
    int wanted[TIMES] = { 0 }, found[TIMES] = { 0 };
    CHECK(begins(reply, "*2\r\n"));
    reply += strlen("*2\r\n");
    range_take(&reply, BUCKET, wanted);
    range_take(&reply, 1, found);
    for (uint32_t time = 0; time < TIMES; time++) {
        CHECK_EQ(found[time], wanted[time]);
    }
}

/* ── clients ─────────────────────────────────────────────────────────────────────────────────── */

static void client_drop(struct client *client)
{
    if (client->link != NULL) {
        sim_client_close(client->link);
    }
    buffer_free(&client->input);
    buffer_free(&client->output);
    *client = (struct client){ 0 };
}

/* Begins a pipeline.  Returns false if the client is not connected, or still waits for replies. */
static bool client_begin(struct client *client)
{
    if (client->link == NULL || sim_client_state(client->link) != SIM_CLIENT_OPEN ||
        client->answered < client->sent) {
        return false;
    }
    client->sent = client->answered = 0;
    client->output.size = 0;
    return true;
}

static void client_flush(const struct client *client)
{
    CHECK_EQ(sim_client_send(client->link, buffer_slice(&client->output)), client->output.size);
}

static void owe(struct client *client, enum question question, uint32_t time)
{
    ASSERT(client->sent < OWED_MAX);
    client->owed[client->sent++] = (struct owed){ question, time };
}

#define SEND(client, question, time, ...)                                                          \
    (buffer_printf(&(client)->output, __VA_ARGS__), buffer_append_text(&(client)->output, "\r\n"), \
     owe(client, question, time))

static uint32_t time_next(struct life *life)
{
    ASSERT(life->time + 1 + BUCKET < TIMES);
    life->fates[++life->time] = IN_DOUBT;
    return life->time;
}

#define NUMBERED_ADD "ONCE %s:%u 1 TS.ADD %s %u 1"

static void send_steady(struct life *life, struct client *client)
{
    const char *key = life->steady;
    uint32_t time = time_next(life);
    switch (prng_below(&life->prng, 10)) {
    case 0:
        SEND(client, ADD, time, "TS.MADD %s %u 1 %s %u 1", key, time, life->raced,
             ++life->raced_time);
        break;
    case 1:
        SEND(client, ADD, time, "EXEC 4 TS.ADD %s %u 1 2 TS.GET %s", key, time, life->sums);
        break;
    case 2:
        SEND(client, ADD, time, "EVAL \"return redis.call('TS.ADD', KEYS[1], %u, 1)\" 1 %s", time,
             key);
        break;
    case 3:
        SEND(client, ADD, time, NUMBERED_ADD, key, time, key, time);
        life->numbered_time = time;
        break;
    case 4:
        SEND(client, ADD, time, "TS.ADD %s %u 1", key, time);
        life->time += BUCKET - 1;
        (void)time_next(life);
        SEND(client, ADD, life->time, "TS.ADD %s %u 1", key, life->time);
        SEND(client, CLOSED_BUCKET, time, "TS.RANGE %s %u %u", life->sums, time - time % BUCKET,
             time);
        break;
    case 5:
        SEND(client, COMPARISON, 0, COMPARISON_OF, key, life->sums);
        [[fallthrough]];
    default:
        SEND(client, ADD, time, "TS.ADD %s %u 1", key, time);
    }
}

static void send_raced(struct life *life, struct client *client)
{
    uint32_t time = life->raced_time += 1 + (uint32_t)prng_below(&life->prng, BUCKET);
    ASSERT(time < TIMES);
    if (prng_below(&life->prng, 12) == 0) {
        SEND(client, OTHER, 0, "TS.DEL %s %u %u", life->raced, time / 2, time / 2 + 4);
    } else {
        SEND(client, OTHER, 0, "TS.ADD %s %u 1", life->raced, time);
    }
}

/* Each way leaves the raced source empty, and with its rule. */
static void send_linking(struct life *life, struct client *client)
{
    const char *key = life->raced, *sums = life->raced_sums;
    switch (life->linking) {
    case BY_RESTORE:
        buffer_printf(&client->output, "*5\r\n$7\r\nRESTORE\r\n$%zu\r\n%s\r\n$1\r\n0\r\n",
                      strlen(key), key);
        buffer_append_slice(&client->output, buffer_slice(&life->dump));
        SEND(client, OTHER, 0, "$7\r\nREPLACE");
        break;
    case BY_COPY:
        SEND(client, OTHER, 0, "COPY spare%u %s REPLACE", life->round, key);
        break;
    case BY_MOVE:
        SEND(client, OTHER, 0, "SELECT 1");
        SEND(client, OTHER, 0, "MOVE %s 0", key);
        SEND(client, OTHER, 0, "SELECT 0");
        break;
    case BY_TRANSACTION:
        SEND(client, OTHER, 0, "EXEC 4 TS.DEL %s - + 6 TS.CREATERULE %s %s AGGREGATION sum %d", key,
             key, sums, BUCKET);
        break;
    case BY_SCRIPT:
        SEND(client, OTHER, 0,
             "EVAL \"redis.call('TS.DEL', KEYS[1], '-', '+') return redis.call('TS.CREATERULE', "
             "KEYS[1], KEYS[2], 'AGGREGATION', 'sum', %d)\" 2 %s %s",
             BUCKET, key, sums);
    }
    life->is_linking_sent = true;
}

static void client_send(struct life *life, struct client *client, bool may_link)
{
    if (client->link == NULL) {
        client->at = life->nodes.machines[prng_below(&life->prng, life->nodes.count)];
        client->link = sim_client_connect(life->nodes.world, client->at->node, PORT, NULL);
    }
    if (!client_begin(client)) {
        return;
    }
    if (may_link && !life->is_linking_sent) {
        send_linking(life, client);
        for (uint32_t i = 0; i < 4; i++) {
            send_raced(life, client);
        }
    }
    /* MOVE needs the name to be free.  Some pipelines have only the raced source, because a write
     * that follows one of the steady source is never logged as a command. */
    bool may_race = life->is_linking_sent || life->linking != BY_MOVE;
    bool only_races = prng_below(&life->prng, 2) == 0;
    for (uint64_t left = 1 + prng_below(&life->prng, 4); left > 0; left--) {
        bool races = may_race && (only_races || prng_below(&life->prng, 4) == 0);
        (races ? send_raced : send_steady)(life, client);
    }
    client_flush(client);
}

static void reply_take(struct life *life, struct owed owed, struct slice reply)
{
    bool is_error = reply.data[0] == '-';
    if (owed.question == ADD && !reply_begins(reply, "-UNKNOWN")) {
        life->fates[owed.time] = is_error ? REFUSED : ACKNOWLEDGED;
        life->acknowledged += !is_error;
    } else if (owed.question == COMPARISON && !is_error) {
        compare(reply.data);
    } else if (owed.question == CLOSED_BUCKET && !is_error &&
               life->fates[owed.time] == ACKNOWLEDGED &&
               life->fates[owed.time + BUCKET] == ACKNOWLEDGED) {
        CHECK(reply_begins(reply, "*1\r\n"));
    }
}

static void client_read(struct life *life, struct client *client)
{
    if (client->link == NULL) {
        return;
    }
    (void)sim_client_recv(client->link, &client->input);
    while (is_whole(&client->input)) {
        size_t size = reply_value_size(buffer_slice(&client->input));
        ASSERT(size > 0 && client->answered < client->sent);
        reply_take(life, client->owed[client->answered++], slice_make(client->input.data, size));
        buffer_consume(&client->input, size);
    }
    if (sim_client_state(client->link) > SIM_CLIENT_OPEN) {
        client_drop(client);
    }
}

/* ── rounds ──────────────────────────────────────────────────────────────────────────────────── */

__attribute__((format(printf, 2, 3))) static const char *say(const struct life *life,
                                                             const char *format, ...)
{
    struct machine *machine = life->nodes.machines[0];
    char line[256];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    machine->answer.size = 0;
    send_text(machine, line);
    send_text(machine, "\r\n");
    pass(machine, 20 * SECOND, /* until_answer= */ true);
    CHECK(is_whole(&machine->answer));
    return machine->answer.data;
}

static void rule_create(const struct life *life, const char *source, const char *sums, bool links)
{
    CHECK(begins(say(life, "TS.CREATE %s DUPLICATE_POLICY SUM", source), "+OK"));
    CHECK(begins(say(life, "TS.CREATE %s", sums), "+OK"));
    CHECK(!links ||
          begins(say(life, "TS.CREATERULE %s %s AGGREGATION sum %d", source, sums, BUCKET), "+OK"));
}

static void round_begin(struct life *life, enum linking linking)
{
    char *keys[] = { life->steady, life->sums, life->raced, life->raced_sums };
    for (uint32_t i = 0; i < ARRAY_COUNT(keys); i++) {
        (void)snprintf(keys[i], sizeof(life->steady), "%u:%u", life->round,
                       i + 4 * (uint32_t)prng_below(&life->prng, 1000));
    }
    life->linking = linking;
    life->is_linking_sent = false;
    life->time = life->raced_time = life->numbered_time = 0;
    life->dump.size = 0;
    memset(life->fates, 0, sizeof(life->fates));
    rule_create(life, life->steady, life->sums, /* links= */ true);
    rule_create(life, life->raced, life->raced_sums, life->linking < BY_TRANSACTION);
    if (life->linking < BY_TRANSACTION) {
        CHECK(begins(say(life, "DUMP %s", life->raced), "$"));
        buffer_append_slice(&life->dump, buffer_slice(&life->nodes.machines[0]->answer));
        CHECK(begins(say(life, "COPY %s spare%u", life->raced, life->round), ":1"));
        CHECK(begins(say(life, "MOVE %s 1", life->raced), ":1"));
    }
}

static void crash(struct life *life, struct machine *machine, bool power_loss)
{
    for (uint32_t i = 0; i < CLIENTS; i++) {
        life->clients[i].is_stranded |= power_loss && life->clients[i].at == machine;
    }
    sim_node_crash(machine->node, power_loss);
    stop(machine);
    start(machine);
}

static void fault(struct life *life)
{
    struct several *nodes = &life->nodes;
    struct machine *machine = nodes->machines[prng_below(&life->prng, nodes->count)];
    const struct machine *other = nodes->machines[prng_below(&life->prng, nodes->count)];
    switch (prng_below(&life->prng, 6)) {
    case 0:
        crash(life, machine, /* power_loss= */ prng_below(&life->prng, 2) == 0);
        break;
    case 1:
        cut_off(nodes, machine);
        break;
    case 2:
        sim_node_pause(machine->node, prng_below(&life->prng, 2 * SECOND));
        break;
    case 3:
        if (other != machine) {
            sim_net_clog(nodes->world, machine->node, other->node, SECOND);
        }
        break;
    default:
        for (struct client *client = life->clients; client < life->clients + CLIENTS; client++) {
            if (client_begin(client)) {
                SEND(client, OTHER, 0, "CONFIG SET CLUSTER groups %u",
                     1u << 2 * prng_below(&life->prng, 3));
                client_flush(client);
                break;
            }
        }
    }
}

static void step(struct life *life, uint64_t us)
{
    pass(life->nodes.machines[0], us * 1000, /* until_answer= */ false);
    for (uint32_t i = 0; i < CLIENTS; i++) {
        client_read(life, &life->clients[i]);
    }
}

static void clients_await(struct life *life)
{
    for (struct client *client = life->clients; client < life->clients + CLIENTS; client++) {
        for (uint32_t tries = 0; client->answered < client->sent && !client->is_stranded; tries++) {
            ASSERT(tries < 100);
            step(life, 200000);
        }
        client_drop(client);
    }
}

static void round_run(struct life *life)
{
    /* The first round has no fault.  In the others the rule often comes just beside it. */
    uint64_t fault_at = 10 + prng_below(&life->prng, STEPS / 2);
    uint64_t link_at = fault_at - 5 + prng_below(&life->prng, 10);
    for (uint64_t at = 0; at < STEPS; at++) {
        for (uint32_t i = 0; i < CLIENTS; i++) {
            client_send(life, &life->clients[(at + i) % CLIENTS], at >= link_at);
        }
        step(life, prng_below(&life->prng, at > fault_at + 10 ? 60000 : 3000));
        if (at == fault_at && life->round > 0) {
            fault(life);
        }
    }
    sim_net_heal(life->nodes.world);
    step(life, 3000000);
    clients_await(life);
}

static void round_judge(struct life *life)
{
    const char *key = life->steady;
    compare(say(life, COMPARISON_OF, key, life->sums));
    if (strstr(say(life, "TS.INFO %s", life->raced_sums), life->raced) != NULL) {
        compare(say(life, COMPARISON_OF, life->raced, life->raced_sums));
        life->linked++;
    }
    /* Without the rule, a repetition takes another way than the first try. */
    uint32_t time = life->numbered_time;
    CHECK(begins(say(life, "TS.DELETERULE %s %s", key, life->sums), "+OK"));
    if (life->fates[time] == ACKNOWLEDGED) {
        CHECK_EQ(number_of(say(life, NUMBERED_ADD, key, time, key, time)), time);
    }
    int values[TIMES] = { 0 };
    const char *reply = say(life, "TS.RANGE %s - +", key);
    range_take(&reply, 1, values);
    for (time = 0; time < TIMES; time++) {
        enum fate fate = life->fates[time];
        CHECK_EQ(values[time], fate == ACKNOWLEDGED || (fate == IN_DOUBT && values[time] > 0));
    }
}

static struct life *life_new(uint64_t seed, uint32_t count, const char *groups)
{
    struct life *life = mem_zalloc(sizeof(*life));
    prng_init(&life->prng, seed);
    life->nodes = several_with(seed, count, (const char *const[]){ "groups", groups, NULL });
    return life;
}

static void life_free(struct life *life)
{
    several_free(&life->nodes);
    buffer_free(&life->dump);
    mem_free(life);
}

TEST(destinations_equal_their_sources)
{
    static const char *const groups[] = { "16", "1", "4" };
    const char *lives = getenv("SIM_LIVES");
    for (uint64_t seed = 1; seed <= (lives != NULL ? strtoull(lives, NULL, 10) : 3); seed++) {
        struct life *life =
            life_new(seed, seed / 3 % 2 == 0 ? 3 : 4, groups[seed % ARRAY_COUNT(groups)]);
        for (; life->round < ROUNDS; life->round++) {
            round_begin(life, (enum linking)prng_below(&life->prng, LINKINGS));
            round_run(life);
            round_judge(life);
        }
        printf("seed %" PRIu64 ": %u samples acknowledged, %u rules raced\n", seed,
               life->acknowledged, life->linked);
        CHECK(life->acknowledged > 100 && life->linked > 0);
        life_free(life);
    }
}

/* The followers pause, so the rule is logged but not applied when another client's samples come. */
TEST(each_way_to_a_rule_is_seen_before_it_is_applied)
{
    struct life *life = life_new(1, 3, "1");
    const struct several *nodes = &life->nodes;
    struct client *linker = &life->clients[0], *writer = &life->clients[1];
    for (; life->round < LINKINGS; life->round++) {
        round_begin(life, (enum linking)life->round);
        linker->link = sim_client_connect(nodes->world, nodes->leader->node, PORT, NULL);
        writer->link = sim_client_connect(nodes->world, nodes->leader->node, PORT, NULL);
        step(life, 100000);
        sim_node_pause(nodes->first->node, SECOND / 10);
        sim_node_pause(nodes->second->node, SECOND / 10);
        send_linking(life, linker);
        client_flush(linker);
        step(life, 10000);
        SEND(writer, OTHER, 0, "TS.ADD %s 1 1", life->raced);
        SEND(writer, OTHER, 0, "TS.ADD %s 9 1", life->raced);
        client_flush(writer);
        clients_await(life);
        round_judge(life);
    }
    CHECK_EQ(life->linked, LINKINGS);
    life_free(life);
}

/* A pipeline across groups locks only the keys that it names, and sends its commands to their
 * leaders.  A leader that followed a rule there would write a destination without a lock.  Here one
 * client closes a bucket of 1 while another adds 10 to it, which gives 11 in this order, and 1 in
 * the other. */
TEST(a_pipeline_of_plain_commands_locks_its_destinations)
{
    enum { SOURCES = 8, TURNS = 12 };
    struct life *life = life_new(1, 3, "4");
    const struct several *nodes = &life->nodes;
    struct client *closer = &life->clients[0], *adder = &life->clients[1];
    for (uint32_t i = 0; i < SOURCES; i++) {
        (void)snprintf(life->steady, sizeof(life->steady), "{%u}k", i);
        (void)snprintf(life->sums, sizeof(life->sums), "{%u}sums", i);
        rule_create(life, life->steady, life->sums, /* links= */ true);
        CHECK(begins(say(life, "TS.ADD %s 0 1", life->steady), ":0"));
    }
    for (uint32_t turn = 0; turn < TURNS; turn++) {
        for (struct client *client = closer; client <= adder; client++) {
            client->at = nodes->machines[prng_below(&life->prng, nodes->count)];
            client->link = sim_client_connect(nodes->world, client->at->node, PORT, NULL);
        }
        step(life, 10000);
        /* These keep the sources out of the first partition that the transaction uses in each
         * group.  A write without a lock would be refused there. */
        for (uint32_t i = 0; i < 2 * SOURCES; i++) {
            SEND(closer, OTHER, 0, "SET other%u 1", i);
        }
        for (uint32_t i = 0; i < SOURCES; i++) {
            SEND(closer, ADD, 0, "TS.ADD {%u}k %u 1", i, (turn + 1) * BUCKET);
            SEND(adder, ADD, 0, "TS.ADD {%u}sums %u 10 ON_DUPLICATE SUM", i, turn * BUCKET);
        }
        client_flush(closer);
        client_flush(adder);
        clients_await(life);
    }
    CHECK_EQ(life->acknowledged, 2 * SOURCES * TURNS);
    for (uint32_t i = 0; i < SOURCES; i++) {
        int found[TIMES] = { 0 };
        const char *reply = say(life, "TS.RANGE {%u}sums - +", i);
        range_take(&reply, 1, found);
        for (uint32_t time = 0; time < TURNS * BUCKET; time += BUCKET) {
            CHECK_EQ(found[time] % 10, 1);
        }
    }
    life_free(life);
}

TEST_MAIN
