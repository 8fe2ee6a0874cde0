/*
 * cold.c — requests wait for their cold values before they come to the gate (order.h).
 *
 * They have no place in any order yet, so only their own connection waits with them.  A batch waits
 * as a whole, and once: its values are read together.
 *
 * A write that another node leads goes there at once.  This node reads what it needs when the entry
 * arrives (partition/tier/log_ahead.h).
 */
#include "request/front/front_internal.h"

#include "base/mutant.h"
#include "partition/tier/tier.h"
#include "partition/tier/wants.h"
#include "request/exec/leader/leader.h"
#include "request/exec/txn/txn.h"
#include "search/indexes.h"

static bool runs_elsewhere(const struct shard *shard, const struct request *request)
{
    const struct command *command = request->command;
    const struct slice *key = NULL;
    return (command->flags & COMMAND_WRITE) != 0 && command->is_noop == NULL &&
           command_arity_ok(command, request->argc) &&
           (key = command_first_key(command, request->argc, request->argv)) != NULL &&
           !replica_is_leader(
               consensus_replica(shard->consensus, keyspace_partition(&shard->keyspace, *key)));
}

static void add_wants(const struct shard *shard, const struct request *request, struct buffer *keys)
{
    const struct command *command = request->command;
    const struct keyspace *keyspace = &shard->keyspace;
    if (LIKELY(request->place.is_known && command->last_key == 1 &&
               (command->flags & COMMAND_MOVABLE_KEYS) == 0)) {
        const struct key_place *place = &request->place;
        keyspace->cold_reads->lookups++;
        if (UNLIKELY(kv_is_cold(keyspace->partitions[place->partition], request->argv[1],
                                place->hash)) &&
            wants_values(command, request->argc, request->argv)) {
            keyspace->cold_reads->misses++;
            cold_keys_add(keys, place->partition, place->hash);
        }
    } else if (command != NULL && wants_values(command, request->argc, request->argv) &&
               !runs_elsewhere(shard, request)) {
        wants_add(keyspace, command, request->argc, request->argv, keys);
    }
}

bool cold_holds(struct dispatch *dispatch, const struct request *batch, uint32_t count)
{
    struct conn *conn = batch[0].conn;
    struct conn_order *order = &conn_info(conn)->order;
    struct tier *tier = dispatch->shard->tier;
    if (tier_is_read(tier, order->cold_ticket)) {
        struct buffer keys = { 0 };
        for (uint32_t i = order->cold_read; i < count; i++) {
            add_wants(dispatch->shard, &batch[i], &keys);
        }
        order->cold_ticket = 0;
        if (LIKELY(keys.size == 0) || !conn_is_authenticated(conn) ||
            MUTANT(MUT_REQUEST_READS_ON_THE_SPOT)) {
            buffer_free(&keys);
            return false;
        }
        order->cold_ticket = cold_reads_ask(&tier->reads, &keys, /* is_urgent= */ false);
        order->cold_read = (uint8_t)count;
    }
    conn_suspend(conn);
    return true;
}

static bool has_values(struct conn *conn, void *context)
{
    uint32_t ticket = conn_info(conn)->order.cold_ticket;
    return ticket != 0 && tier_is_read(context, ticket);
}

void front_on_cold_reads(struct dispatch *dispatch)
{
    server_wake_if(dispatch->server, has_values, dispatch->shard->tier);
    queues_retry(dispatch);
    indexes_on_cold_reads(dispatch->shard->keyspace.indexes);
    if (dispatch->txns != NULL) {
        txns_on_cold_reads(dispatch->txns);
    }
}
