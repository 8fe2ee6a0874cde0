/*
 * reporter.c — which node reports a keyspace event on its slot port, with slot-port-per-node.
 *
 * Every node receives every event, and cluster clients subscribe at all masters.  The node that
 * logged the write as leader reports it.  "The current leader" would not do: nodes deliver an event
 * at different times, so around a hand-over two of them would report it, or none.
 */
#include "pubsub/relay_internal.h"

#include "command/push/key_messages.h"
#include "meta/members.h"
#include "partition/shard.h"
#include "replication/consensus.h"

/* A replica of Redis reports the writes that it replicates, but removes no keys by itself. */
static bool is_removal_by_master(struct slice name)
{
    return slice_equal(name, slice_from("expired")) || slice_equal(name, slice_from("hexpired")) ||
           slice_equal(name, slice_from("evicted"));
}

/* The next leader overwrites what a deposed one could not commit. */
static bool has_appended(const struct replica *replica, uint64_t index)
{
    uint64_t term = 0;
    uint8_t kind = 0;
    return index >= replica->led.first && index <= replica->led.last &&
           (!raft_entry_at(replica->raft, index, &term, &kind) || term <= replica->led.term);
}

bool relay_reports(struct push_router *router, const struct event *event)
{
    const struct relay *relay = OWNER_OF(router, struct relay, router);
    const struct shard *shard = relay->shard;
    struct key_message message;
    if (!key_message_read(event, &message)) {
        return true;
    }
    uint32_t partition = (uint32_t)hash_slot(message.key) >> shard->keyspace.slot_shift;
    const struct replica *replica = consensus_replica(shard->consensus, partition);
    if (consensus_whole(shard->consensus) != NULL && !replica->is_vacant &&
        !is_removal_by_master(message.name)) {
        return true;
    }
    const struct member *leader = members_find(relay->members, replica->leader);
    if (leader != NULL && leader->slot_port == 0) {
        return true; /* every node shows these slots as its own */
    }
    const struct relay_item *entry = relay->commits.delivering;
    if (entry == NULL || entry->numbers[0] != replica->group) {
        return replica_is_leader(replica); /* the event is not from the log of the key's group */
    }
    return has_appended(replica, entry->numbers[1] >> RELAY_RECORD_BITS);
}
