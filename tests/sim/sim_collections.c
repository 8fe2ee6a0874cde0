/*
 * sim_collections.c — somebody who changes collections all the time, and does not listen to the
 * answers.
 *
 * Nothing is judged here: replicas are compared as wholes, the order of the items included
 * (sim_probe.c), and that is where a difference shows.  The same command may have been carried out
 * twice or not at all; replicas must agree on which.
 *
 * Its keys are {<number>}<type>; they grow large and are emptied again.
 */
#include "base/assert.h"
#include "sim.h"

#include <inttypes.h>
#include <stdio.h>

enum { MEMBERS = 600, BATCH_MAX = 60, PAUSE_MS = 40, CONNECTION_ONE_IN = 30 };

static const char *const types[] = { "list", "set", "zset", "hash" };

/* Several members at once, so that collections outgrow what is kept as text. */
static void append_members(struct sim_items *items, uint32_t type, struct buffer *out)
{
    for (uint64_t left = 1 + prng_below(&items->prng, BATCH_MAX); left > 0; left--) {
        uint64_t member = prng_below(&items->prng, MEMBERS);
        if (type == 2) {
            buffer_printf(out, " %" PRIu64, prng_below(&items->prng, 40));
        }
        buffer_printf(out, " %0*" PRIu64, (int)(member % 30), member);
        if (type == 3) {
            buffer_printf(out, " %" PRIu64, prng_below(&items->prng, 1000));
        }
    }
}

/* Entries whose ids the leader's clock makes, and groups that read, claim and lose them. */
static void append_stream_command(struct sim_items *items, struct buffer *out)
{
    unsigned key = (unsigned)prng_below(&items->prng, SIM_ITEMS_KEYS / 5);
    unsigned number = (unsigned)prng_below(&items->prng, 3);
    switch (prng_below(&items->prng, 12)) {
    case 0:
        buffer_printf(out, "XTRIM {%u}stream MAXLEN %u\r\n", key, 100 * number);
        break;
    case 1:
        buffer_printf(out, "XGROUP CREATE {%u}stream g%u 0 MKSTREAM\r\n", key, number);
        break;
    case 2:
        buffer_printf(out, "XGROUP DELCONSUMER {%u}stream g1 c%u\r\n", key, number);
        break;
    case 3:
        buffer_printf(out, "XAUTOCLAIM {%u}stream g1 c%u 50 0 COUNT 7\r\n", key, number);
        break;
    case 4:
    case 5:
        buffer_printf(out, "XREADGROUP GROUP g%u c%u COUNT 20 STREAMS {%u}stream >\r\n", number % 2,
                      number, key);
        break;
    default:
        buffer_printf(out, "XADD {%u}stream * field%u %u\r\n", key, number, number);
        break;
    }
}

static void append_command(struct sim_items *items, struct buffer *out)
{
    if (prng_chance(&items->prng, 1, 5)) {
        append_stream_command(items, out);
        return;
    }
    static const char *const adds[] = { "RPUSH", "SADD", "ZADD", "HSET" };
    static const struct {
        const char *name, *before, *after; /* the number */
    } takes[][3] = {
        { { "LPOP", "", "" }, { "RPOP", "", "" }, { "LTRIM", "", " -1" } },
        { { "SPOP", "", "" }, { "SPOP", "", "" }, { "SREM", "", "" } },
        { { "ZPOPMIN", "", "" }, { "ZPOPMAX", "", "" }, { "ZREMRANGEBYRANK", "1 ", "" } },
        { { "HDEL", "", "" }, { "HINCRBY", "n ", "" }, { "HDEL", "", "" } },
    };
    uint32_t type = (uint32_t)prng_below(&items->prng, 4);
    uint32_t amount = (uint32_t)prng_below(&items->prng, BATCH_MAX);
    char key[32];
    (void)snprintf(key, sizeof(key), "{%u}%s",
                   (unsigned)prng_below(&items->prng, SIM_ITEMS_KEYS / 5), types[type]);
    if (prng_chance(&items->prng, 1, 2)) {
        buffer_printf(out, "%s %s", adds[type], key);
        append_members(items, type, out);
    } else if (prng_chance(&items->prng, 1, 40)) {
        buffer_printf(out, "DEL %s", key);
    } else {
        uint64_t which = prng_below(&items->prng, 3);
        buffer_printf(out, "%s %s %s%u%s", takes[type][which].name, key, takes[type][which].before,
                      amount, takes[type][which].after);
    }
    buffer_append_text(out, "\r\n");
}

static void hang_up(struct sim_items *items)
{
    if (items->connection.socket != NULL) {
        sim_client_close(items->connection.socket);
        items->connection.socket = NULL;
    }
    items->connection.in.size = 0;
    items->connection.out.size = 0;
}

static void dial(struct sim *sim, struct sim_items *items)
{
    struct sim_machine *to = &sim->machines[prng_below(&items->prng, sim->count)];
    items->connection.sim = sim;
    items->connection.is_asking = true;
    sim_client_dial(&items->connection, to);
}

void sim_items_step(struct sim *sim)
{
    struct sim_items *items = &sim->items;
    items->next_ns = sim_now(sim) + (1 + prng_below(&items->prng, PAUSE_MS)) * SIM_MS;
    if (items->connection.socket != NULL) {
        enum sim_client_state state = sim_client_state(items->connection.socket);
        bool is_over = state == SIM_CLIENT_ENDED || state == SIM_CLIENT_BROKEN;
        if (is_over || prng_chance(&items->prng, 1, CONNECTION_ONE_IN)) {
            hang_up(items);
        }
    }
    if (items->connection.socket == NULL) {
        dial(sim, items);
    }
    items->connection.in.size = 0;
    append_command(items, &items->connection.out);
    sim_client_turn(&items->connection);
}

void sim_items_end(struct sim *sim)
{
    hang_up(&sim->items);
    buffer_free(&sim->items.connection.in);
    buffer_free(&sim->items.connection.out);
}
