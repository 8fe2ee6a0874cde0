/*
 * relay_events.c — see relay.h.  The sections cover PUBLISH, applied log entries, incoming items,
 * and items that are held back to preserve order.
 */
#include "pubsub/relay_internal.h"

#include "base/compare.h"
#include "partition/shard.h"
#include "replication/consensus.h"
#include "storage/kv/kv_shared_long_string.h"

/* ── PUBLISH ─────────────────────────────────────────────────────────────────────────────────── */

struct relay_item relay_event_item(const struct event *event, struct buffer *buffer)
{
    if (UNLIKELY(event->block != NULL)) {
        return (struct relay_item){ RELAY_EVENTS, .bytes = kv_block_text(event->block),
                                    .block = event->block };
    }
    size_t at = buffer->size;
    event_append(buffer, event);
    return (struct relay_item){ RELAY_EVENTS, .bytes = { buffer->data + at, buffer->size - at } };
}

/* Returns the nodes that have subscribers for the event, including this node if it has any. */
static struct audience audience_of(const struct relay *relay, const struct event *event)
{
    struct audience audience = push_audience(relay->push, event);
    if (audience.is_here) {
        node_set_add(&audience.nodes, RELAY_SELF);
    }
    return audience;
}

void relay_publish(struct relay *relay, const struct event *event, const struct asker *asker)
{
    struct audience audience = audience_of(relay, event);
    struct relay_waiter waiter = {
        .asker = *asker, .round = relay->round, .nodes = audience.nodes, .count = audience.count
    };
    bool is_missed = false;
    for (uint32_t i = RELAY_SELF + 1; i < relay->nodes_count; i++) {
        struct relay_node *node = &relay->nodes[i];
        if (!node->to.is_open) {
            node_set_remove(&audience.nodes, i);
            node_set_remove(&waiter.nodes, i);
        } else if (node->to.opened <= relay->lease.ended_round &&
                   node->to.synced < relay->lease.ended_round) {
            /* This node was out of touch long enough for its pub/sub lease to lapse, so the PUBLISH
             * waits for the other node too: its subscriber counts may be out of date. */
            node_set_add(&waiter.nodes, i);
        }
        if (relay_lacks_listener(node)) {
            relay_note_missed(relay, node);
            is_missed = true;
        }
    }
    if (is_missed) {
        relay_add_listeners(relay, &waiter.nodes);
    }
    if (!node_set_is_empty(&waiter.nodes)) {
        struct relay_item item = waiter_keep(relay, &waiter, event);
        NODE_SET_EACH (i, &audience.nodes) {
            commits_send_afters(relay, &relay->nodes[i], /* except= */ UINT32_MAX);
            relay_send(relay, &relay->nodes[i].to, &item);
        }
    }
    relay_await(relay, &waiter);
    conn_info(asker->client.conn)->order.publishing++;
    relay->push->publishing++;
    push_refresh(relay->push);
}

void relay_on_soon(struct push_router *router, const struct event *event)
{
    struct relay *relay = OWNER_OF(router, struct relay, router);
    struct audience audience = audience_of(relay, event);
    if (node_set_is_empty(&audience.nodes)) {
        return;
    }
    struct relay_item item = relay_event_item(event, relay_scratch(&relay->scratch));
    NODE_SET_EACH (i, &audience.nodes) {
        if (relay->nodes[i].to.is_open) {
            relay_send(relay, &relay->nodes[i].to, &item);
        }
    }
}

bool relay_send_to(struct push_router *router, uint64_t id, const struct event *event)
{
    struct relay *relay = OWNER_OF(router, struct relay, router);
    struct relay_node *node = &relay->nodes[RELAY_SELF + 1];
    while (node < relay->nodes + relay->nodes_count && (node->id != id || id == 0)) {
        node++;
    }
    if (node == relay->nodes + relay->nodes_count) {
        return false;
    }
    bool must_arrive = event->kind == EVENT_INVALIDATION;
    if (node->to.is_open) {
        struct relay_item item = relay_event_item(event, relay_scratch(&relay->scratch));
        relay_send(relay, &node->to, &item);
        node->to.wants_sync |= must_arrive;
        node->to.invalidated_round = must_arrive ? relay->round : node->to.invalidated_round;
    } else if (must_arrive) {
        node->has_lost_invalidation = true;
        return_owe(relay, node);
    }
    return node->to.is_open;
}

/* ── entries ─────────────────────────────────────────────────────────────────────────────────── */

void relay_on_numbered(struct relay *relay, const struct asker *asker,
                       const struct request_origin *origin)
{
    if (relay->push != NULL && UNLIKELY(relay->push->postbox.is_in_use)) {
        push_note_forwarded(relay->push, asker_conn(asker), origin->node, origin->seq);
    }
}

/* Returns the node's Raft roles in the group, according to the configuration that this node has
 * applied, or 0 if it has none. */
static uint32_t roles_of(const struct replica *replica, const struct relay_node *node)
{
    int place = raft_config_find(&replica->applied_config, node->number);
    return place < 0 ? 0 : replica->applied_config.members[place].roles;
}

bool relay_feeds(struct relay *relay, const struct replica *replica, struct relay_node *node)
{
    uint32_t roles = node->number != 0 ? roles_of(replica, node) : RAFT_VOTER;
    if (roles == 0 && replica_is_leader(replica) && node->to.is_open) {
        node->to.wants_sync = true;
    } else if (roles == 0 && replica_is_leader(replica)) {
        return_owe(relay, node);
    }
    return node->to.is_open && (roles & RAFT_VOTER) == 0;
}

/* Returns a copy of the pub/sub messages among `events` if `are_messages` is true, and of all other
 * events otherwise. */
static struct slice events_select(struct relay *relay, struct slice events, bool are_messages)
{
    struct buffer *selected = relay_scratch(&relay->selected);
    for (struct event event; event_next(&events, &event);) {
        if (event_is_message(&event) == are_messages) {
            event_append(selected, &event);
        }
    }
    return buffer_slice(selected);
}

static void pass_changes(struct relay *relay, const struct replica *replica, uint64_t position,
                         struct slice changes)
{
    uint64_t since = commits_group(relay, replica->group)->skipped;
    struct relay_item item = { RELAY_CHANGES,
                               { replica->group, position, since },
                               .bytes = changes };
    struct audience audience = push_audience(relay->push, &(struct event){ .kind = EVENT_FLUSH });
    NODE_SET_EACH (i, &audience.nodes) {
        struct relay_node *node = &relay->nodes[i];
        if (relay_feeds(relay, replica, node)) {
            relay_send(relay, &node->to, &item);
        }
    }
}

void relay_on_applied(struct push_router *router, uint32_t partition, uint64_t index,
                      struct slice events, struct kv_block *long_messages)
{
    struct relay *relay = OWNER_OF(router, struct relay, router);
    const struct replica *replica = consensus_replica(relay->shard->consensus, partition);
    struct relay_group *of = commits_group(relay, replica->group);
    uint64_t position =
        of->applied >> RELAY_RECORD_BITS == index ? of->applied + 1 : index << RELAY_RECORD_BITS;
    of->applied = position;
    if (LIKELY(events.size == 0 && long_messages == NULL)) {
        return;
    }
    /* A new replica is no reliable source of messages: it may apply entries from before it joined,
     * or only parts of entries. */
    bool is_holder = roles_of(replica, &relay->nodes[RELAY_SELF]) != 0 &&
                     replica_is_whole(replica) && !shard_lacks_partition(relay->shard, replica);
    struct slice changes = events_select(relay, events, /* are_messages= */ false);
    push_deliver_all(relay->push, changes, /* block= */ NULL);
    if (!is_holder) {
        commits_skipped(relay, replica, index);
        return;
    }
    if (changes.size > 0) {
        pass_changes(relay, replica, position, changes);
    }
    if (UNLIKELY(long_messages != NULL)) {
        commits_applied(relay, replica, position, kv_block_text(long_messages), long_messages);
    } else if (changes.size < events.size) {
        commits_applied(relay, replica, position,
                        changes.size == 0 ? events
                                          : events_select(relay, events, /* are_messages= */ true),
                        /* block= */ NULL);
    }
}

void relay_on_skipped(struct push_router *router, uint32_t partition)
{
    struct relay *relay = OWNER_OF(router, struct relay, router);
    commits_skipped(relay, consensus_replica(relay->shard->consensus, partition),
                    shard_applied(relay->shard, partition));
}

/* ── receiving ───────────────────────────────────────────────────────────────────────────────── */

bool relay_will_apply(const struct relay *relay, uint32_t group)
{
    const struct replica *replica = consensus_group(relay->shard->consensus, group);
    return replica != NULL && !replica->is_fetching && replica_is_whole(replica) &&
           (roles_of(replica, &relay->nodes[RELAY_SELF]) & (RAFT_VOTER | RAFT_LEARNER)) != 0;
}

/* Delivers another node's report of changed keys.  Only the first copy counts, and none does if
 * this node will apply the entry itself. */
static void receive_changes(struct relay *relay, const struct relay_item *item)
{
    uint32_t group = (uint32_t)item->numbers[0];
    uint64_t position = item->numbers[1];
    struct relay_group *of = commits_group(relay, group);
    if (relay_will_apply(relay, group)) {
        return;
    }
    if (item->numbers[2] > of->changed) {
        of->doubtful = item->numbers[2];
    }
    if (position > of->changed || position <= of->doubtful) {
        push_deliver_all(relay->push, item->bytes, item->block);
    }
    of->changed = position > of->changed ? position : of->changed;
}

/* Forwards a report that a third node has missed a message from `from`, or saves it for that node's
 * next link. */
static void pass_missed(struct relay *relay, struct relay_node *from, const struct relay_item *item)
{
    struct relay_node *node = relay_node_of(relay, item->numbers[0], /* may_add= */ false);
    if (node != NULL && node->to.is_open) {
        relay_send(relay, &node->to, item);
        node->to.wants_sync = true;
        node->to.missed_round = relay->round;
        node_set_add(&from->passed_to, (uint32_t)(node - relay->nodes));
        from->passed_round = relay->round;
    } else if (node != NULL) {
        relay_keep_missed(relay, node, item->numbers[1], item->numbers[2]);
    }
}

static bool missed_has_arrived(const struct relay *relay, const struct relay_node *from)
{
    NODE_SET_EACH (i, &from->passed_to) {
        const struct relay_stream *to = &relay->nodes[i].to;
        if (to->is_open && to->synced < from->passed_round && to->opened < from->passed_round) {
            return false;
        }
    }
    return true;
}

static void deliver_once(struct relay *relay, struct relay_node *from,
                         const struct relay_item *item)
{
    uint64_t serial = item->numbers[0];
    if (serial == 0 || serial > from->delivered.serial) {
        from->delivered.serial = max_u64(from->delivered.serial, serial);
        push_deliver_up_to(relay->push, item->bytes, item->block, relay_horizon(relay, from));
    }
}

/* Processes the next item of a node's stream among those that must keep their order (RELAY_EVENTS,
 * _LED, _AFTER, _MISSED and _SYNC).  Returns false if the item still has to wait. */
static bool take_in_order(struct relay *relay, struct relay_node *node,
                          const struct relay_item *item)
{
    const uint64_t *numbers = item->numbers;
    if (item->type == RELAY_AFTER) {
        return commits_have_come(relay, (uint32_t)numbers[0], numbers[1]);
    }
    if (item->type == RELAY_LED) {
        return commits_take_led(relay, item);
    }
    if (item->type == RELAY_EVENTS) {
        deliver_once(relay, node, item);
    } else if (item->type == RELAY_MISSED) {
        pass_missed(relay, node, item);
    } else if (node == &relay->nodes[RELAY_SELF]) {
        node->to.synced = numbers[0];
    } else if (missed_has_arrived(relay, node)) {
        node->passed_to = (struct node_set){ 0 };
        relay_send(relay, &node->from,
                   &(struct relay_item){ RELAY_SYNCED, .numbers = { numbers[0] } });
    } else {
        return false;
    }
    return true;
}

static bool are_events(struct slice events)
{
    for (struct event event; event_next(&events, &event);) {
    }
    return events.size == 0;
}

bool relay_receive(struct relay *relay, struct relay_node *node, const struct relay_item *item)
{
    enum relay_type type = item->type;
    bool has_group = type != RELAY_SYNC && type != RELAY_EVENTS && type != RELAY_MISSED;
    if (type == RELAY_COUNT || type == RELAY_ASK || !are_events(item->bytes) ||
        (has_group && !relay_is_group(relay, item->numbers[0]))) {
        return false;
    }
    if (type == RELAY_ENTRY || type == RELAY_QUIET || type == RELAY_COMMITTED) {
        commits_take(relay, item);
    } else if (type == RELAY_CHANGES) {
        receive_changes(relay, item);
    } else if (relay_queue_size(&node->held) > 0 || !take_in_order(relay, node, item)) {
        node->held_ms = relay_queue_size(&node->held) > 0 ? node->held_ms : relay_now_ms(relay);
        relay_queue_add(&node->held, item);
        if (type == RELAY_LED) {
            /* The leader's messages are held back, but the fact that their entry is committed is
             * recorded at once. */
            commits_group(relay, (uint32_t)item->numbers[0])->held_by =
                (uint32_t)(node - relay->nodes);
            commits_take(relay,
                         &(struct relay_item){ RELAY_COMMITTED,
                                               .numbers = { item->numbers[0], item->numbers[1] } });
        }
    }
    return true;
}

/* ── held events ─────────────────────────────────────────────────────────────────────────────── */

/* Processes an item that was held back for ordering and has waited too long.  If it was waiting for
 * a commit's messages, the subscribers are disconnected. */
static void take_anyway(struct relay *relay, struct relay_node *node, const struct relay_item *item)
{
    if (item->type == RELAY_AFTER) {
        relay_disconnect(relay, "this node has fallen behind");
    } else if (item->type == RELAY_LED) {
        commits_take(relay, item);
    } else {
        node->passed_to = (struct node_set){ 0 };
        (void)take_in_order(relay, node, item);
    }
}

/* Processes the items from `node` that were held back for ordering, as far as their order allows.
 * Returns true if it has processed any. */
static bool release_node(struct relay *relay, struct relay_node *node)
{
    bool is_overfull = relay_queue_is_overfull(&node->held);
    bool is_late = relay_now_ms(relay) >= node->held_ms + relay_behind_ms(relay);
    bool has_got_on = false;
    struct relay_item item;
    node->awaits_stream = false;
    for (size_t size = 0; (size = relay_queue_item(&node->held, &item)) > 0;) {
        if (!take_in_order(relay, node, &item)) {
            node->awaits_stream =
                item.type == RELAY_AFTER && commits_are_under_way(relay, (uint32_t)item.numbers[0]);
            if (node->awaits_stream) {
                node->held_ms = relay_now_ms(relay);
                is_late = false;
            }
            /* Time spent behind an earlier held-back item does not count against this wait for a
             * commit's messages, so it disconnects no subscriber. */
            is_late &= !has_got_on || item.type != RELAY_AFTER;
            if (!is_overfull && !is_late) {
                break;
            }
            take_anyway(relay, node, &item);
        }
        relay_queue_drop(&node->held, size);
        node->held_ms = relay_now_ms(relay);
        has_got_on = true;
    }
    return has_got_on;
}

/* The loop repeats until nothing changes, because one node's messages may unblock those of
 * another. */
void relay_release(struct relay *relay)
{
    for (bool has_got_on = true; has_got_on;) {
        has_got_on = false;
        for (uint32_t i = 0; i < relay->nodes_count; i++) {
            has_got_on |= relay_queue_size(&relay->nodes[i].held) > 0 &&
                          release_node(relay, &relay->nodes[i]);
        }
    }
}
