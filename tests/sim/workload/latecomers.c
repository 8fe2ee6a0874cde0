/*
 * latecomers.c — clients that subscribe in the midst of a stream of messages (I48).
 *
 * Beside the clients of a round, a publisher sends numbered messages in transactions, one at a
 * time.  The moment that one of the first is answered, another client subscribes at some node.  It
 * has to get each message that is sent after its confirmation, once and in order, and none that was
 * answered before it subscribed.  Their channel and key are their own, so the judge sees nothing
 * of them.
 */
#include "workload/workload.h"

#include "base/text.h"

enum { LATECOMERS = 4, MESSAGES = 8, PATIENCE_MS = 1000 };

struct latecomer {
    struct connection connection;
    /* These are sets of messages: those that were answered before it subscribed, those that were
     * sent after its confirmation, and those that it has got. */
    uint32_t old, due, got;
    bool is_confirmed;
};

struct latecomers {
    struct round *round;
    struct connection publisher;
    uint32_t sent, answered;
    /* The set of messages whose transactions have succeeded. */
    uint32_t done;
    struct latecomer clients[LATECOMERS];
};

static void connect_anywhere(struct life *life, struct connection *connection)
{
    connection_open(life->nodes, connection,
                    (uint32_t)prng_below(&life->prng, nodes_count(life->nodes)));
}

struct latecomers *latecomers_begin(struct round *round)
{
    if (!round->life->plan.has_latecomers) {
        return NULL;
    }
    struct latecomers *latecomers = arena_alloc(&round->arena, sizeof(*latecomers));
    *latecomers = (struct latecomers){ .round = round };
    connect_anywhere(round->life, &latecomers->publisher);
    for (uint32_t i = 0; i < LATECOMERS; i++) {
        connect_anywhere(round->life, &latecomers->clients[i].connection);
    }
    return latecomers;
}

static void subscribe(struct latecomers *latecomers, struct latecomer *client)
{
    static const char *const lines[] = { "SUBSCRIBE late\r\n", "PSUBSCRIBE lat*\r\n",
                                         "SSUBSCRIBE late\r\n" };
    struct prng *prng = &latecomers->round->life->prng;
    client->old = latecomers->done;
    buffer_append_text(&client->connection.out, lines[prng_below(prng, ARRAY_COUNT(lines))]);
    connection_flush(&client->connection);
}

/* The key chooses the group that logs the messages. */
static void publish(struct latecomers *latecomers)
{
    uint32_t number = latecomers->sent++;
    for (uint32_t i = 0; i < LATECOMERS; i++) {
        latecomers->clients[i].due |= (uint32_t)latecomers->clients[i].is_confirmed << number;
    }
    buffer_printf(&latecomers->publisher.out,
                  "EXEC 2 EXISTS late%u 3 PUBLISH late %u 3 SPUBLISH late %u\r\n",
                  latecomers->round->life->rounds, number, number);
}

static void receive(struct round *round, struct latecomer *client)
{
    for (struct value push; connection_take(&client->connection, &round->arena, &push);) {
        uint64_t number = 0;
        const struct value *last = push.count > 0 ? &push.items[push.count - 1] : &push;
        client->is_confirmed |= last->type == ':';
        if (last->type != '$' || !text_to_u64(last->text, &number) || number >= MESSAGES) {
            continue;
        }
        /* A transaction in doubt may take effect after later ones. */
        bool is_late = round_is_healthy(round) && client->got >> number != 0;
        if (is_late || (client->got >> number & 1) != 0) {
            life_fail(round->life, "I48 messages arrive once and in order",
                      "a new subscriber gets message %" PRIu64 " after the set %x", number,
                      client->got);
        }
        client->got |= 1U << number;
    }
}

bool latecomers_step(struct latecomers *latecomers)
{
    if (latecomers == NULL) {
        return true;
    }
    struct connection *publisher = &latecomers->publisher;
    for (uint32_t i = 0; i < LATECOMERS; i++) {
        receive(latecomers->round, &latecomers->clients[i]);
    }
    for (struct value reply; connection_take(publisher, &latecomers->round->arena, &reply);) {
        uint32_t number = latecomers->answered++;
        latecomers->done |= (uint32_t)(reply.type == '*') << number;
        if (number < LATECOMERS) {
            subscribe(latecomers, &latecomers->clients[number]);
        }
    }
    if (latecomers->answered == MESSAGES || connection_is_broken(publisher)) {
        return true;
    }
    if (latecomers->sent == latecomers->answered) {
        publish(latecomers);
    }
    connection_flush(publisher);
    return false;
}

/* Returns the set of messages that a client should have got by now, and has not. */
static uint32_t missing(struct latecomers *latecomers, struct latecomer *client)
{
    struct round *round = latecomers->round;
    receive(round, client);
    bool is_excused = connection_is_broken(&client->connection) && !round_is_healthy(round);
    return is_excused ? 0 : client->due & latecomers->done & ~client->got;
}

void latecomers_end(struct latecomers *latecomers)
{
    if (latecomers == NULL) {
        return;
    }
    struct life *life = latecomers->round->life;
    uint64_t until_ns = nodes_now_ns(life->nodes) + PATIENCE_MS * NS_PER_MILLISECOND;
    for (uint32_t i = 0; i < LATECOMERS; i++) {
        struct latecomer *client = &latecomers->clients[i];
        while (missing(latecomers, client) != 0 && nodes_step(life->nodes, until_ns)) {
        }
        if (missing(latecomers, client) != 0) {
            life_fail(life, "I48 messages arrive once and in order",
                      "a new subscriber misses the set %x", missing(latecomers, client));
        }
        /* A change of leaders may let old messages through (PUBSUB.md). */
        if ((client->got & client->old) != 0 && round_keeps_leaders(latecomers->round)) {
            life_fail(life, "I48 no message is older than its subscription",
                      "a new subscriber gets the set %x", client->got & client->old);
        }
        connection_close(&client->connection);
    }
    connection_close(&latecomers->publisher);
}
