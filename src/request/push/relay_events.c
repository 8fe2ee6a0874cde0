/*
 * relay_events.c — see relay.h.  Order: PUBLISH, entries, what comes in, what is held.
 */
#include "request/push/relay_internal.h"

#include "base/varint.h"
#include "partition/shard.h"
#include "replication/consensus.h"

enum { SCRATCH_BYTES_MAX = 64 << 10 };

static struct buffer *scratch_begin(struct relay *relay)
{
    if (relay->scratch.capacity > SCRATCH_BYTES_MAX) {
        buffer_free(&relay->scratch);
    }
    relay->scratch.size = 0;
    return &relay->scratch;
}

/* Behind all that this node has applied: an append is applied whole. */
static uint64_t position_reached(const struct relay *relay, uint64_t partition)
{
    return ((relay->shard->groups[partition].applied + 1) << RELAY_RECORD_BITS) - 1;
}

static bool is_message(const struct event *event)
{
    return event->kind == EVENT_MESSAGE || event->kind == EVENT_SHARD_MESSAGE;
}

/* ── PUBLISH ─────────────────────────────────────────────────────────────────────────────────── */

static void note_committed(struct relay *relay, uint32_t partition, uint64_t position)
{
    struct relay_partition *of = &relay->partitions[partition];
    if (position > of->committed && !of->is_recent) {
        of->is_recent = true;
        relay->recent[relay->recent_count++] = partition;
    }
    of->committed = position > of->committed ? position : of->committed;
}

/* Whatever is published from now on follows the commits that this node has heard of. */
static void send_afters(struct relay *relay)
{
    for (; relay->recent_count > 0; relay->recent_count--) {
        uint32_t partition = relay->recent[relay->recent_count - 1];
        struct relay_partition *of = &relay->partitions[partition];
        struct relay_item item = { RELAY_AFTER, .numbers = { partition, of->committed } };
        of->is_recent = false;
        for (uint32_t i = 0; i < relay->nodes_count; i++) {
            if (relay->nodes[i].to.is_open) {
                relay_send(relay, &relay->nodes[i].to, &item);
            }
        }
    }
}

/* Returns the audience, whose `nodes` are those that it was sent to. */
static struct audience send_event(struct relay *relay, const struct event *event)
{
    struct audience audience = push_audience(relay->push, event);
    if (audience.is_here) {
        node_set_add(&audience.nodes, RELAY_SELF);
    }
    if (node_set_is_empty(&audience.nodes)) {
        return audience;
    }
    event_append(scratch_begin(relay), event);
    struct relay_item item = { RELAY_EVENTS, .bytes = buffer_slice(&relay->scratch) };
    NODE_SET_EACH (i, &audience.nodes) {
        if (relay->nodes[i].to.is_open) {
            relay_send(relay, &relay->nodes[i].to, &item);
        } else {
            node_set_remove(&audience.nodes, i);
        }
    }
    return audience;
}

void relay_publish(struct relay *relay, const struct event *event, const struct asker *asker)
{
    send_afters(relay);
    struct audience audience = send_event(relay, event);
    for (uint32_t i = 0; i < relay->nodes_count; i++) {
        if (relay->nodes[i].number != 0 && !relay->nodes[i].to.is_open) {
            relay_note_missed(relay, &relay->nodes[i]);
        }
    }
    struct relay_waiter waiter = {
        .asker = *asker, .round = relay->round, .nodes = audience.nodes, .count = audience.count
    };
    relay_await(relay, &waiter);
    conn_info(asker->client.conn)->publishing++;
    relay->push->publishing++;
    push_refresh(relay->push);
}

void relay_on_soon(struct push_router *router, const struct event *event)
{
    (void)send_event(OWNER_OF(router, struct relay, router), event);
}

/* ── entries ─────────────────────────────────────────────────────────────────────────────────── */

void relay_on_numbered(struct relay *relay, const struct asker *asker,
                       const struct request_origin *origin)
{
    if (relay->push != NULL && UNLIKELY(relay->push->is_in_use)) {
        push_note_forwarded(relay->push, asker_conn(asker), origin->node, origin->seq);
    }
}

static void deliver(struct relay *relay, struct slice events, bool with_messages)
{
    for (struct event event; event_next(&events, &event);) {
        if (with_messages || !is_message(&event)) {
            push_deliver(relay->push, &event);
        }
    }
}

static bool has_messages(struct slice events)
{
    for (struct event event; event_next(&events, &event);) {
        if (is_message(&event)) {
            return true;
        }
    }
    return false;
}

/* To a node that does not hold the partition: the events that it has subscribers for. */
static void send_entry(struct relay *relay, uint32_t node, struct relay_item item, bool must_know)
{
    struct buffer *wanted = scratch_begin(relay);
    for (struct event event; event_next(&item.bytes, &event);) {
        struct audience audience = push_audience(relay->push, &event);
        if (node_set_has(&audience.nodes, node)) {
            event_append(wanted, &event);
        }
    }
    item.bytes = buffer_slice(wanted);
    if (wanted->size > 0 || must_know) {
        relay_send(relay, &relay->nodes[node].to, &item);
    }
}

/* The leader answers for the others: whom it does not reach has missed something. */
static void pass_on(struct relay *relay, const struct replica *replica,
                    const struct relay_item *entry, bool is_published)
{
    bool leads = replica_is_leader(replica);
    for (uint32_t i = RELAY_SELF + 1; i < relay->nodes_count; i++) {
        struct relay_node *node = &relay->nodes[i];
        if (node->number == 0) {
            continue;
        }
        if (raft_config_find(&replica->applied_config, node->number) >= 0) {
            struct relay_item item = { RELAY_COMMITTED,
                                       .numbers = { entry->numbers[0], entry->numbers[1] } };
            if (leads && is_published && node->to.is_open) {
                relay_send(relay, &node->to, &item);
            }
        } else if (node->to.is_open) {
            size_t before = node->to.out.size;
            send_entry(relay, i, *entry, is_published);
            node->to.wants_sync |= leads && node->to.out.size > before;
        } else if (leads) {
            relay_note_missed(relay, node);
        }
    }
}

void relay_on_applied(struct push_router *router, uint32_t partition, uint64_t index,
                      struct slice events)
{
    struct relay *relay = OWNER_OF(router, struct relay, router);
    struct relay_partition *of = &relay->partitions[partition];
    uint64_t position =
        of->applied >> RELAY_RECORD_BITS == index ? of->applied + 1 : index << RELAY_RECORD_BITS;
    of->applied = position;
    if (LIKELY(events.size == 0)) {
        return;
    }
    const struct replica *replica = consensus_replica(relay->shard->consensus, partition);
    bool is_published = has_messages(events);
    /* A newcomer may apply entries from before its time. */
    bool is_holder =
        raft_config_find(&replica->applied_config, relay->nodes[RELAY_SELF].number) >= 0;
    deliver(relay, events, is_holder && position > of->delivered);
    if (!is_holder) {
        return;
    }
    of->delivered = position > of->delivered ? position : of->delivered;
    of->since = of->since == UINT64_MAX ? position - 1 : of->since;
    if (is_published) {
        note_committed(relay, partition, position);
    }
    struct relay_item entry = { RELAY_ENTRY, { partition, position, of->since }, events };
    pass_on(relay, replica, &entry, is_published);
}

void relay_on_skipped(struct push_router *router, uint32_t partition)
{
    struct relay *relay = OWNER_OF(router, struct relay, router);
    relay->partitions[partition].since = UINT64_MAX;
    relay_disconnect(relay, "this node has taken a snapshot, a repair, or given up a partition");
}

void relay_send_applied(struct relay *relay, struct relay_node *node)
{
    struct buffer *positions = scratch_begin(relay);
    for (uint32_t p = 0; p < relay->shard->keyspace.count; p++) {
        char *to = buffer_reserve(positions, VARINT_BYTES_MAX);
        relay->partitions[p].since = position_reached(relay, p);
        positions->size += (size_t)(varint_write(to, relay->partitions[p].since) - to);
    }
    relay_send(relay, &node->to,
               &(struct relay_item){ RELAY_APPLIED, .bytes = buffer_slice(positions) });
}

/* ── what comes in ───────────────────────────────────────────────────────────────────────────── */

/* While a node catches up, those who subscribe to it get nothing that was published before. */
static bool receive_applied(struct relay *relay, struct slice positions)
{
    const char *at = positions.data;
    const char *end = positions.data + positions.size;
    bool has_subscribers = !list_is_empty(&relay->push->subscribers);
    for (uint32_t p = 0; at != NULL && p < relay->shard->keyspace.count; p++) {
        uint64_t position = 0;
        at = varint_read(at, end, &position);
        if (!has_subscribers && position > relay->partitions[p].delivered) {
            relay->partitions[p].delivered = position;
        }
    }
    return at == end;
}

static void receive_entry(struct relay *relay, const struct relay_item *item)
{
    uint32_t partition = (uint32_t)item->numbers[0];
    uint64_t position = item->numbers[1];
    uint64_t since = item->numbers[2];
    struct relay_partition *of = &relay->partitions[partition];
    if (position <= of->delivered) {
        if (position > of->doubt_from && position <= of->doubt_to && item->bytes.size > 0) {
            relay_disconnect(relay, "messages of a partition have come out of order");
        }
        return;
    }
    if (since > of->delivered) {
        of->doubt_from = of->delivered;
        of->doubt_to = since;
    }
    of->delivered = position;
    deliver(relay, item->bytes, /* with_messages= */ true);
    if (item->bytes.size == 0 || has_messages(item->bytes)) {
        note_committed(relay, partition, position);
    }
}

/* An EVENTS, AFTER or SYNC whose turn has come; false: it has to wait. */
static bool take_in_order(struct relay *relay, struct relay_node *node,
                          const struct relay_item *item)
{
    const uint64_t *numbers = item->numbers;
    if (item->type == RELAY_AFTER) {
        return relay->partitions[numbers[0]].delivered >= numbers[1] ||
               position_reached(relay, numbers[0]) >= numbers[1] ||
               list_is_empty(&relay->push->subscribers);
    }
    if (item->type == RELAY_EVENTS) {
        deliver(relay, item->bytes, /* with_messages= */ true);
    } else if (node == &relay->nodes[RELAY_SELF]) {
        node->to.synced = numbers[0];
    } else {
        relay_send(relay, &node->from,
                   &(struct relay_item){ RELAY_SYNCED, .numbers = { numbers[0] } });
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
    if (type == RELAY_APPLIED) {
        return receive_applied(relay, item->bytes);
    }
    if (type == RELAY_COUNT || !are_events(item->bytes) ||
        (type != RELAY_SYNC && item->numbers[0] >= relay->shard->keyspace.count)) {
        return false;
    }
    if (type == RELAY_ENTRY) {
        receive_entry(relay, item);
    } else if (type == RELAY_COMMITTED) {
        note_committed(relay, (uint32_t)item->numbers[0], item->numbers[1]);
    } else if (node->held.size > 0 || !take_in_order(relay, node, item)) {
        node->held_ms = node->held.size > 0 ? node->held_ms : relay_now_ms(relay);
        relay_item_append(&node->held, item);
    }
    return true;
}

/* ── what is held ────────────────────────────────────────────────────────────────────────────── */

void relay_release(struct relay *relay, struct relay_node *node)
{
    if (LIKELY(node->held.size == 0)) {
        return;
    }
    bool is_over =
        node->held.size > RELAY_BYTES_MAX || relay_now_ms(relay) >= node->held_ms + RELAY_BEHIND_MS;
    struct slice left = buffer_slice(&node->held);
    struct slice behind = left;
    for (struct relay_item item; relay_item_next(&behind, &item) == RELAY_READ_ITEM;
         left = behind) {
        if (take_in_order(relay, node, &item)) {
            continue;
        }
        if (!is_over) {
            break;
        }
        relay_disconnect(relay, "this node has fallen behind");
    }
    if (left.size == 0) {
        buffer_free(&node->held);
    } else if (left.size < node->held.size) {
        buffer_consume(&node->held, node->held.size - left.size);
        node->held_ms = relay_now_ms(relay);
    }
}
