/*
 * round.c — clients send their pipelines at the same time, while an event happens.
 */
#include "workload/workload.h"

#include "base/assert.h"
#include "base/compare.h"

enum {
    PATIENCE_S = 120,
    DOUBTS_MAX = 6,
    WATCH_THINK_US = 10000,
};

struct client {
    struct connection connection;
    uint32_t database;
    uint32_t next, oldest, end; /* in round->queries: to send, to be answered, behind its last */
    uint32_t replies;           /* that the oldest has got */
    uint32_t depth;             /* requests under way */
    uint32_t think_us;
    bool awaits_hello;
    uint64_t wake_ns;
};

static uint64_t draw_ns(struct life *life, uint64_t most_us)
{
    return prng_below(&life->prng, most_us + 1) * 1000;
}

static void client_draw(struct round *round, struct client *client, uint32_t number, uint32_t count)
{
    struct life *life = round->life;
    struct prng *prng = &life->prng;
    *client = (struct client){ .next = round->count, .oldest = round->count };
    client->depth =
        round_is_long(round) || prng_chance(prng, 1, 2) ? count : 1 + (uint32_t)prng_below(prng, 4);
    if (round->mix == MIX_BURSTS || round->mix == MIX_PROBES) {
        client->depth = round->mix == MIX_BURSTS && number == 0 ? BURST_KEYS : 1;
    }
    client->think_us = client->depth < count ? 4 * life->plan.latency_us : 0;
    if (round->mix == MIX_CHURN) { /* a watcher has to span a fault, which outlasts a pipeline */
        client->depth = client_watches(number) ? 1 : count;
        client->think_us = client_watches(number) ? WATCH_THINK_US + 20 * life->plan.latency_us : 0;
    }
    client->awaits_hello = prng_chance(prng, 1, 3);
    uint32_t node = (uint32_t)prng_below(prng, nodes_count(life->nodes));
    connection_open(life->nodes, &client->connection, node);
    buffer_append_text(&client->connection.out, client->awaits_hello ? "HELLO 3\r\n" : "");
    uint32_t database = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (round->mix <= MIX_LONG && prng_chance(prng, 1, 10)) {
            database = prng_chance(prng, 1, 2) ? 0 : (uint32_t)prng_below(prng, DATABASES_USED);
        }
        struct query *query = &round->queries[round->count++];
        *query = (struct query){ .client = number,
                                 .node = node,
                                 .database = database,
                                 .is_resp3 = client->awaits_hello,
                                 .answered = UINT64_MAX };
        query_draw(round, query);
    }
    client->end = round->count;
}

static void client_receive(struct round *round, struct client *client)
{
    struct life *life = round->life;
    for (struct value reply; connection_take(&client->connection, &round->arena, &reply);) {
        if (client->awaits_hello) {
            client->awaits_hello = false;
            continue;
        }
        if (client->oldest == client->next) {
            life_fail(life, "I14 one reply", "a reply that nobody has asked for");
            return;
        }
        struct query *query = &round->queries[client->oldest];
        query_answer(query, client->replies++, &reply);
        if (client->replies == query->replies) {
            query->answered = ++life->clock;
            query->answered_ns = nodes_now_ns(life->nodes);
            query->answered_ms = life->wall_ms;
            client->replies = 0;
            client->oldest++;
            client->wake_ns = query->answered_ns + draw_ns(life, client->think_us);
        }
    }
}

/* Returns when it has something to do by itself; 0: it is done. */
static uint64_t client_step(struct round *round, struct client *client)
{
    struct life *life = round->life;
    uint64_t now_ns = nodes_now_ns(life->nodes);
    client_receive(round, client);
    if (client->oldest == client->end || connection_is_broken(&client->connection)) {
        return 0;
    }
    if (now_ns < client->wake_ns) {
        return client->wake_ns;
    }
    for (; client->next < client->end && client->next - client->oldest < client->depth;
         client->next++) {
        struct query *query = &round->queries[client->next];
        query_encode(round, query, &client->database, &client->connection.out);
        query->sent = ++life->clock;
        query->sent_ns = now_ns;
        query->sent_ms = life->wall_ms;
    }
    connection_flush(&client->connection);
    return UINT64_MAX;
}

/* When the event next does something: it begins, or a fault is healed. */
static uint64_t event_step(struct round *round, uint32_t nth)
{
    struct life *life = round->life;
    uint64_t now_ns = nodes_now_ns(life->nodes);
    if (round->event == EVENT_TICK) {
        nodes_tick(life->nodes);
        return UINT64_MAX;
    }
    if (nth > 0) {
        nodes_go_on(life->nodes, round->event);
        return UINT64_MAX;
    }
    nodes_begin(life->nodes, round->event);
    if (round->event == EVENT_STOP || round->event == EVENT_DRAIN) {
        return UINT64_MAX;
    }
    /* A deaf node is to repeat its requests, so it mostly hears again before they time out. */
    uint64_t timeout_us = UINT64_C(1000) * life->plan.request_timeout_ms;
    return now_ns + draw_ns(life, round->event == EVENT_DEAF ? 3 * timeout_us / 4 : 2 * timeout_us);
}

static void converse(struct round *round, struct client *clients, struct latecomers *latecomers)
{
    struct life *life = round->life;
    uint64_t limits_ns = limits_begin(round);
    uint64_t end_ns = nodes_now_ns(life->nodes) + NS_PER_MILLISECOND * 1000 * PATIENCE_S;
    uint64_t latency_us = life->plan.latency_us;
    uint32_t nth = 0;
    uint64_t event_ns = nodes_now_ns(life->nodes) + draw_ns(life, (round->event == EVENT_DEAF ? 4
                                                                   : round->limits != 0 ? 12
                                                                                        : 30) *
                                                                      latency_us);
    bool is_slow =
        round->event == EVENT_REGROUP || round->event == EVENT_JOIN || round->event == EVENT_DRAIN;
    if (is_slow) { /* clients would be done before anything happens */
        event_ns = event_step(round, nth++);
    }
    for (uint32_t i = 0; i < round->clients; i++) {
        clients[i].wake_ns =
            nodes_now_ns(life->nodes) + draw_ns(life, (is_slow ? 2 : 10) * latency_us);
    }
    while (!life->has_failed) {
        if (nodes_now_ns(life->nodes) >= event_ns) {
            event_ns = event_step(round, nth++);
        }
        if (nodes_now_ns(life->nodes) >= limits_ns) {
            limits_ns = limits_step(round);
        }
        uint64_t until_ns = min_u64(min_u64(event_ns, limits_ns), end_ns);
        bool is_done = latecomers_step(latecomers) && nth > 0;
        for (uint32_t i = 0; i < round->clients; i++) {
            uint64_t wake_ns = client_step(round, &clients[i]);
            is_done &= wake_ns == 0;
            until_ns = wake_ns != 0 && wake_ns < until_ns ? wake_ns : until_ns;
        }
        if (is_done) {
            break;
        }
        if (!nodes_step(life->nodes, until_ns) && until_ns == end_ns) {
            life_fail(life, "I29 every request ends", "no reply in %u s", PATIENCE_S);
        }
    }
}

/* FCALL and EVALSHA need their code, which the last round may have flushed. */
static void code_load(struct life *life)
{
    struct buffer sha = { 0 };
    nodes_ask(life->nodes, (const char *[]){ "FUNCTION", "LOAD", "REPLACE", query_library, NULL },
              NULL);
    nodes_ask(life->nodes, (const char *[]){ "SCRIPT", "LOAD", query_script, NULL }, &sha);
    (void)snprintf(life->script_sha, sizeof(life->script_sha), "%.*s", (int)sha.size, sha.data);
    buffer_free(&sha);
    if (life->libraries.size == 0) {
        nodes_ask(life->nodes, (const char *[]){ "FUNCTION", "DUMP", NULL }, &life->libraries);
    }
    life->has_code = true;
}

static uint32_t between(struct prng *prng, uint32_t least, uint32_t most)
{
    return least + (uint32_t)prng_below(prng, most - least + 1);
}

static void round_draw(struct round *round, struct client *clients)
{
    struct life *life = round->life;
    struct prng *prng = &life->prng;
    static const struct {
        uint32_t clients_min, clients_max, queries_min, queries_max; /* of each */
    } sizes[] = {
        [MIX_RANDOM] = { 1, CLIENTS_MAX, 1, 12 },
        [MIX_LONG] = { 1, 1, 1, 1000 },
        [MIX_TURNS] = { 1, 1, 500, 1500 },
        [MIX_BURSTS] = { 3, 3, 12, 12 },
        [MIX_DEADLINES] = { 1, 1, 1, 1 },
        [MIX_PROBES] = { CLIENTS_MAX, CLIENTS_MAX, 4, 8 },
        [MIX_STOCK] = { 1, 1, 1, 1 },
        [MIX_CHURN] = { 3, CLIENTS_MAX, 3, DOUBTS_MAX },
    };
    uint32_t most = sizes[round->mix].queries_max * (round->mix == MIX_BURSTS ? BURST_KEYS : 1);
    round->clients = between(prng, sizes[round->mix].clients_min, sizes[round->mix].clients_max);
    round->queries = arena_alloc(&round->arena, sizeof(struct query) * round->clients * most);
    for (uint32_t i = 0; i < ARRAY_COUNT(round->focus); i++) {
        if (life->focus[i] == NULL || prng_chance(prng, 1, 4)) {
            life->focus[i] = life->plan.types[prng_below(prng, life->plan.names_count)];
        }
        round->focus[i] = life->focus[i];
    }
    for (uint32_t i = 0; i < round->clients; i++) {
        uint32_t count =
            between(prng, sizes[round->mix].queries_min, sizes[round->mix].queries_max);
        count =
            (round->mix == MIX_BURSTS && i == 0) || (round->mix == MIX_CHURN && client_watches(i))
                ? most
                : count;
        /* Each request in doubt doubles what the judge has to try. */
        client_draw(round, &clients[i], i,
                    round_is_healthy(round) || count < DOUBTS_MAX ? count : DOUBTS_MAX);
    }
}

static void round_count(struct round *round)
{
    struct life *life = round->life;
    life->totals->rounds++;
    life->totals->queries += round->count;
    for (uint32_t i = 0; i < round->count; i++) {
        struct query *query = &round->queries[i];
        if (query->fate == FATE_IN_DOUBT) {
            query->answered = UINT64_MAX;
            query->answered_ms = life->wall_ms;
            query->fate = query->sent == 0 ? FATE_REFUSED : FATE_IN_DOUBT;
        }
        for (uint32_t at = 0; at < query->count; at++) {
            const struct step *step = &query->steps[at];
            life->totals->calls++;
            life->totals->succeeded[step->command->id] +=
                query->fate == FATE_DONE && step->reply.type != '-';
            life->has_code &=
                !step_is_among(step, " script|flush function|flush function|restore ");
        }
    }
}

/* Each long reply that a node has cut short explains one closed connection. */
static void note_cut_replies(struct round *round, const struct client *clients)
{
    for (uint32_t node = 0; node < nodes_count(round->life->nodes); node++) {
        uint64_t left = nodes_take_lost_loans(round->life->nodes, node);
        for (uint32_t i = 0; left > 0 && i < round->count; i++) {
            uint32_t client = round->queries[i].client;
            if (round->queries[i].node == node && !round->is_cut_short[client] &&
                connection_is_broken(&clients[client].connection)) {
                round->is_cut_short[client] = true;
                round->life->totals->replies_cut_short += !round_may_hurt(round, node);
                left--;
            }
        }
    }
}

void round_run(struct life *life, enum event event, enum mix mix, uint32_t limits)
{
    struct round round = {
        .life = life, .event = event, .mix = mix, .limits = limits, .groups_before = life->groups
    };
    struct client clients[CLIENTS_MAX];
    life->rounds++;
    life->victim = NO_NODE;
    life->has_new_replicas |= !round_keeps_leaders(&round) && event != EVENT_FAILOVER;
    if (!life->has_code) {
        code_load(life);
    }
    observer_prepare(&round);
    round_draw(&round, clients);
    struct latecomers *latecomers = latecomers_begin(&round);
    converse(&round, clients, latecomers);
    note_cut_replies(&round, clients);
    for (uint32_t i = 0; i < round.clients; i++) {
        connection_close(&clients[i].connection);
    }
    nodes_end(life->nodes, &round);
    latecomers_end(latecomers);
    round_count(&round);
    limits_count(&round);
    if (!life->has_failed) {
        observer_audit(&round);
    }
    bool is_judged = !life->has_failed && judge_round(&round);
    if (life->is_traced || life->has_failed) {
        printf("round with event %u and mix %u, limits %x, %u groups, then %u\n", event, mix,
               limits, round.groups_before, life->groups);
        for (uint32_t i = 0; life->is_traced && i < round.count; i++) {
            query_print(&round.queries[i]);
        }
        if (life->is_traced) {
            query_print(&round.audit);
        }
    }
    if (!is_judged && !life->has_failed) {
        nodes_wait(life->nodes,
                   5 * (uint64_t)life->plan.request_timeout_ms); /* for requests in doubt */
        nodes_ask(life->nodes, (const char *[]){ "FLUSHALL", NULL }, NULL);
        model_flush(life->model);
    }
    nodes_audit(life->nodes, event);
    arena_free(&round.arena);
}
