/*
 * relay_committed_write_events.c — delivers the pub/sub messages of committed writes to every node
 * once and in order, even while groups move.
 *
 * The messages form a chain: each ENTRY item names the log position of the previous one in its
 * partitions, and a QUIET item says that there is none up to some position.  A node delivers a
 * chain item only after the previous one, whether it has applied the log entry itself or was sent
 * the item.  A replica that skips entries (when it installs a snapshot, or starts) names the end of
 * the skipped range as the previous position.
 *
 * A node whose chain is broken, or that hears of a position that does not arrive, asks all other
 * nodes.  They answer from a backlog of what they have applied.  Its subscribers are disconnected
 * only if no node can answer.
 *
 * The chains of several groups have no order between them.  So with several groups a node takes
 * each item from the group's leader, which first names the commits that it has heard of (AFTER).
 * Every leader hears of a commit when its writer does, a whole commit before it applies a dependent
 * write.  Other replicas step in only when the leader's item does not arrive, and only for as long
 * as they are needed.
 *
 * The sections cover receiving, sending, the backlog, locally applied entries and missing items.
 */
#include "pubsub/relay_internal.h"

#include "base/assert.h"
#include "base/compare.h"
#include "base/endian.h"
#include "base/mem.h"
#include "base/memory_checksum.h"
#include "partition/shard.h"
#include "replication/consensus.h"
#include "storage/kv/kv_shared_long_string.h"

enum {
    LOOK_EVERY_MS = 25,
    /* Once no follower's copy of a group's messages has been needed for this long, the node again
     * waits for the leader's copy. */
    UNLED_MS = 100,
    /* At most this much time between two checks counts as waiting for missing messages.  A longer
     * pause is this node's own delay. */
    PAUSE_MS_MAX = 250,
    /* A request for missing messages is ignored while this much is queued for the asking node,
     * probably from its previous request. */
    ANSWERS_BYTES_MAX = 1 << 20,
    /* The size of the length field that follows each item in the backlog of recent commits'
     * messages. */
    SIZE_BYTES = 4,
};

static const uint64_t UNTIL_CAUGHT_UP = UINT64_MAX;

void commits_init(struct relay_commits *commits, uint32_t partitions)
{
    *commits = (struct relay_commits){ 0 };
    positions_init(&commits->delivered, partitions);
    positions_init(&commits->wanted, partitions);
    positions_init(&commits->last, partitions);
    commits->groups = mem_zalloc(2 * (size_t)partitions * sizeof(commits->groups[0]));
    commits->horizons = mem_zalloc(partitions * sizeof(commits->horizons[0]));
    list_init(&commits->heard);
}

void commits_deinit(struct relay_commits *commits)
{
    for (uint32_t p = 0; p < commits->delivered.partitions; p++) {
        horizons_clear(&commits->horizons[p]);
    }
    mem_free(commits->horizons);
    positions_deinit(&commits->delivered);
    positions_deinit(&commits->wanted);
    positions_deinit(&commits->last);
    buffer_free(&commits->backlog);
    mem_free(commits->groups);
}

struct relay_group *commits_group(const struct relay *relay, uint32_t group)
{
    return &relay->commits.groups[group_row(group, relay->shard->keyspace.count)];
}

/* ── receiving ───────────────────────────────────────────────────────────────────────────────── */

static bool is_unled(const struct relay *relay, const struct relay_group *of)
{
    return UNLIKELY(of->unled_until_ms != 0) && relay_now_ms(relay) < of->unled_until_ms;
}

static void stay_unled(const struct relay *relay, struct relay_group *of)
{
    of->unled_until_ms = max_u64(of->unled_until_ms, relay_now_ms(relay) + UNLED_MS);
}

bool commits_have_come(struct relay *relay, uint32_t group, uint64_t position)
{
    struct relay_commits *commits = &relay->commits;
    if (!push_has_subscribers(relay->push) || relay->waking_until_ms != 0) {
        positions_raise(&commits->delivered, group, position);
    }
    if (positions_lowest(&commits->delivered, group) >= position) {
        return true;
    }
    positions_raise(&commits->wanted, group, position);
    commits->is_behind = true;
    return false;
}

static void note_committed(struct relay *relay, uint32_t group, uint64_t position)
{
    struct relay_group *of = commits_group(relay, group);
    if (position <= of->committed) {
        return;
    }
    if (of->heard != 0) {
        list_remove(&of->in_heard);
    }
    list_push(&relay->commits.heard, &of->in_heard);
    of->heard = ++relay->commits.heard_count;
    of->number = group;
    of->committed = position;
}

static void deliver(struct relay *relay, const struct relay_item *item)
{
    if (item->bytes.size == 0) {
        return;
    }
    struct horizons *horizons = &relay->commits.horizons[group_first((uint32_t)item->numbers[0])];
    uint64_t horizon = horizons_take(horizons, item->numbers[1], relay->push->topics.serial);
    relay->commits.delivering = item;
    push_deliver_up_to(relay->push, item->bytes, item->block, horizon);
    relay->commits.delivering = NULL;
}

void commits_take(struct relay *relay, const struct relay_item *item)
{
    struct positions *delivered = &relay->commits.delivered;
    uint32_t group = (uint32_t)item->numbers[0];
    uint64_t position = item->numbers[1];
    if (item->type != RELAY_QUIET) {
        note_committed(relay, group, position);
    }
    uint64_t lowest = positions_lowest(delivered, group);
    if (item->type == RELAY_COMMITTED || item->numbers[2] > lowest) {
        (void)commits_have_come(relay, group, position);
    } else if (position > lowest) {
        positions_raise(delivered, group, position);
        deliver(relay, item);
    }
}

/* Delivers a commit's messages from the group's leader, or returns false to wait until this node
 * has applied the entry, so that cache invalidations come first.  Once one message has gone out
 * early, no other waits until its entry is applied. */
bool commits_take_led(struct relay *relay, const struct relay_item *item)
{
    uint32_t group = (uint32_t)item->numbers[0];
    struct relay_group *of = commits_group(relay, group);
    uint64_t lowest = positions_lowest(&relay->commits.delivered, group);
    bool is_early = item->bytes.size > 0 && of->applied < item->numbers[1] &&
                    relay->push->topics.counts[TOPIC_TRACKING].subscriptions > 0 &&
                    relay_will_apply(relay, group);
    bool lags = max_u64(of->applied, of->skipped) < of->overdue;
    if (is_early && !lags) {
        if (is_unled(relay, of)) {
            of->overdue = item->numbers[1];
        } else if (lowest < item->numbers[1]) {
            return false;
        }
    }
    if (item->numbers[2] > lowest) {
        stay_unled(relay, of);
    } else {
        of->unled_until_ms = 0;
    }
    commits_take(relay, item);
    return true;
}

/* ── sending ─────────────────────────────────────────────────────────────────────────────────── */

void commits_send_afters(struct relay *relay, struct relay_node *node, uint32_t except)
{
    struct list *head = &relay->commits.heard;
    for (struct list *at = head->previous; at != head; at = at->previous) {
        const struct relay_group *of = OWNER_OF(at, struct relay_group, in_heard);
        if (of->heard <= node->told_heard) {
            break;
        }
        if (of->number != except) {
            relay_send(
                relay, &node->to,
                &(struct relay_item){ RELAY_AFTER, .numbers = { of->number, of->committed } });
        }
    }
    node->told_heard = relay->commits.heard_count;
}

/* Removes from `item` the messages for which the node has no subscribers.  If the messages are
 * long, all are kept, so that the nodes can share one block. */
static void keep_wanted(struct relay *relay, const struct relay_node *node, struct relay_item *item)
{
    uint32_t place = (uint32_t)(node - relay->nodes);
    struct buffer *wanted = relay_scratch(&relay->scratch);
    struct slice messages = item->bytes;
    for (struct event event; event_next(&messages, &event);) {
        struct audience audience = push_audience(relay->push, &event);
        if (place == RELAY_SELF ? audience.is_here : node_set_has(&audience.nodes, place)) {
            if (UNLIKELY(event_is_long(&event) ||
                         (item->block != NULL && wanted->size > VALUE_BYTES_MAX))) {
                return;
            }
            event_append(wanted, &event);
        }
    }
    item->bytes = buffer_slice(wanted);
    item->block = NULL;
}

static void say(struct relay *relay, struct relay_node *node, struct relay_item item)
{
    if (node == &relay->nodes[RELAY_SELF]) {
        commits_take(relay, &item);
    } else {
        keep_wanted(relay, node, &item);
        relay_send(relay, &node->to, &item);
    }
}

static void say_as_leader(struct relay *relay, struct relay_node *node, struct relay_item entry)
{
    entry.type = RELAY_LED;
    keep_wanted(relay, node, &entry);
    if (entry.bytes.size > 0) {
        commits_send_afters(relay, node, /* except= */ (uint32_t)entry.numbers[0]);
    }
    relay_send(relay, &node->to, &entry);
}

static uint64_t end_of(uint64_t index)
{
    return ((index + 1) << RELAY_RECORD_BITS) - 1;
}

/* Returns the widest subgroup of `group` that begins at partition `first` and whose partitions all
 * have the same last position.  Those positions differ after a merge of groups. */
static uint32_t even_part(const struct positions *last, uint32_t group, uint32_t first)
{
    uint32_t width = first == group_first(group) ? group_width(group) : first & -first;
    while (positions_lowest(last, group_number(first, width)) !=
           positions_highest(last, group_number(first, width))) {
        width /= 2;
    }
    return group_number(first, width);
}

/* Tells the node, group by group (with RELAY_QUIET), up to which log position this node knows all
 * pub/sub messages of the partitions from `first` to `end`. */
static void say_reached(struct relay *relay, struct relay_node *node, uint32_t first, uint32_t end)
{
    const struct positions *last = &relay->commits.last;
    for (uint32_t at = consensus_replica(relay->shard->consensus, first)->first; at < end;) {
        const struct replica *replica = consensus_replica(relay->shard->consensus, at);
        uint32_t part = even_part(last, replica->group, at);
        uint64_t before = positions_lowest(last, part);
        bool has_all = replica->applied > 0 && !shard_lacks_partition(relay->shard, replica);
        uint64_t reached = has_all ? end_of(replica->applied) : 0;
        if (before > 0 || reached > 0) {
            uint64_t position = reached > before ? reached : before;
            say(relay, node,
                (struct relay_item){ RELAY_QUIET, .numbers = { part, position, before } });
        }
        at += group_width(part);
    }
}

void commits_say_reached(struct relay *relay, struct relay_node *node)
{
    say_reached(relay, node, 0, relay->shard->keyspace.count);
}

/* Makes each local leader announce that its entries so far have no messages, when the first
 * subscription appears.  Otherwise a lagging follower would publish messages for those entries
 * after those of later writes. */
void relay_on_listening(struct push_router *router)
{
    struct relay *relay = OWNER_OF(router, struct relay, router);
    const struct consensus *consensus = relay->shard->consensus;
    for (uint32_t slot = 0; slot + 1 < consensus->count; slot++) {
        const struct replica *replica = consensus->replicas[slot];
        for (uint32_t i = 0; replica_is_leader(replica) && i < relay->nodes_count; i++) {
            if (relay->nodes[i].to.is_open) {
                say_reached(relay, &relay->nodes[i], replica->first,
                            replica->first + replica->width);
            }
        }
    }
}

/* ── the backlog ─────────────────────────────────────────────────────────────────────────────── */

/* Removes the last item from `left`, a slice of the backlog of recent commits' messages, and
 * returns it. */
static struct relay_item backlog_previous(struct slice *left)
{
    size_t size = load_u32(left->data + left->size - SIZE_BYTES);
    left->size -= size + SIZE_BYTES;
    struct slice bytes = slice_make(left->data + left->size, size);
    struct relay_item item;
    enum relay_read read = relay_item_next(&bytes, &item);
    ASSERT(read == RELAY_READ_ITEM);
    return item;
}

static struct relay_item backlog_next(struct slice *left)
{
    struct relay_item item;
    enum relay_read read = relay_item_next(left, &item);
    ASSERT(read == RELAY_READ_ITEM);
    *left = slice_make(left->data + SIZE_BYTES, left->size - SIZE_BYTES);
    return item;
}

/* Returns true if the item's block passes its checksums.  It is verified before copying, because
 * the copy has no checksums and would spread corruption. */
static bool is_sound(const struct relay_item *item)
{
    uint64_t broken = seals_broken;
    if (UNLIKELY(item->block != NULL)) {
        kv_block_check(item->block, 0, item->block->size);
    }
    return seals_broken == broken;
}

/* Appends an item to the backlog of recent commits' messages.  Old items that the leader has not
 * sent yet are delivered locally before they are dropped. */
static void backlog_add(struct relay *relay, const struct relay_item *item)
{
    struct buffer *backlog = &relay->commits.backlog;
    if (item->bytes.size > RELAY_BACKLOG_BYTES || !is_sound(item)) {
        /* The commit's messages are not kept for resending.  Other nodes notice the gap, because
         * the next item names this one's log position. */
        return;
    }
    if (backlog->size > RELAY_BACKLOG_BYTES + RELAY_BACKLOG_BYTES / 2) {
        struct slice left = buffer_slice(backlog);
        while (left.size > RELAY_BACKLOG_BYTES) {
            struct relay_item oldest = backlog_next(&left);
            commits_take(relay, &oldest);
        }
        buffer_consume(backlog, backlog->size - left.size);
    }
    size_t before = backlog->size;
    relay_item_append(backlog, item);
    store_u32(buffer_reserve(backlog, SIZE_BYTES), (uint32_t)(backlog->size - before));
    backlog->size += SIZE_BYTES;
}

static bool group_contains(uint32_t group, uint32_t part)
{
    return group_width(group) >= group_width(part) && group_owns(group, group_first(part));
}

/* Returns the tail of the backlog of recent commits' messages that contains all of the group's
 * items after log position `from`. */
static struct slice backlog_behind(const struct relay_commits *commits, uint32_t group,
                                   uint64_t from)
{
    struct slice older = buffer_slice(&commits->backlog);
    bool is_found = positions_highest(&commits->last, group) <= from;
    while (!is_found && older.size > 0) {
        struct relay_item item = backlog_previous(&older);
        is_found = group_contains((uint32_t)item.numbers[0], group) && item.numbers[2] <= from;
    }
    size_t size = commits->backlog.size - older.size;
    return slice_make(size > 0 ? older.data + older.size : NULL, size);
}

void commits_answer(struct relay *relay, struct relay_node *node, uint32_t group, uint64_t from)
{
    if (node != &relay->nodes[RELAY_SELF] && relay_queue_size(&node->to.out) > ANSWERS_BYTES_MAX) {
        return;
    }
    for (struct slice left = backlog_behind(&relay->commits, group, from); left.size > 0;) {
        struct relay_item item = backlog_next(&left);
        uint32_t its = (uint32_t)item.numbers[0];
        if (item.numbers[1] > from && (group_contains(its, group) || group_contains(group, its))) {
            say(relay, node, item);
        }
    }
    say_reached(relay, node, group_first(group), group_first(group) + group_width(group));
}

/* ── commits that this node applies ──────────────────────────────────────────────────────────── */

static bool has_several_groups(const struct relay *relay)
{
    return consensus_whole(relay->shard->consensus) == NULL;
}

/* Makes a new leader announce its group's last commit with messages, because it may answer retried
 * writes that it had applied as a follower. */
void relay_on_leader_changed(struct relay *relay, const struct replica *replica)
{
    if (replica->group == GROUP_META || !replica_is_leader(replica)) {
        return;
    }
    uint64_t position = commits_group(relay, replica->group)->committed;
    struct relay_item word = { RELAY_COMMITTED, .numbers = { replica->group, position } };
    for (uint32_t i = RELAY_SELF + 1; position > 0 && i < relay->nodes_count; i++) {
        if (relay->nodes[i].to.is_open) {
            relay_send(relay, &relay->nodes[i].to, &word);
            relay_send_ahead(relay, &relay->nodes[i].to, &word);
        }
    }
}

/* Records a newly applied commit's messages, and sends them or a notice of them to every node
 * before the writer gets its reply.  A deposed leader also does so for the writes that it had
 * appended. */
static void chain_add(struct relay *relay, const struct replica *replica,
                      const struct relay_item *item)
{
    uint32_t group = (uint32_t)item->numbers[0];
    struct relay_item word = { RELAY_COMMITTED, .numbers = { group, item->numbers[1] } };
    bool is_led = item->type == RELAY_ENTRY && has_several_groups(relay);
    bool leads = item->type == RELAY_ENTRY && replica_is_leader(replica);
    bool answers = leads || (item->type == RELAY_ENTRY &&
                             item->numbers[1] >> RELAY_RECORD_BITS <= replica->led.last);
    positions_raise(&relay->commits.last, group, item->numbers[1]);
    relay_date_commits(relay, &relay->nodes[RELAY_SELF], item);
    backlog_add(relay, item);
    for (uint32_t i = 0; i < relay->nodes_count; i++) {
        struct relay_node *node = &relay->nodes[i];
        bool is_fed = i != RELAY_SELF && relay_feeds(relay, replica, node);
        if (is_led && leads && node->to.is_open) {
            say_as_leader(relay, node, *item);
        } else if (is_fed && !is_led) {
            say(relay, node, *item);
        } else if (is_fed || (answers && i != RELAY_SELF && node->to.is_open)) {
            relay_send(relay, &node->to, &word);
        }
        if (answers && node->to.is_open) {
            relay_send_ahead(relay, &node->to, &word);
        }
    }
    struct relay_group *of = commits_group(relay, group);
    bool steps_in = !leads && is_unled(relay, of);
    if (is_led && steps_in) {
        stay_unled(relay, of);
    }
    commits_take(relay, is_led && !steps_in ? &word : item);
    relay->is_due |= is_led;
    if (leads) {
        /* Followers must learn of the commit promptly, since they deliver its messages when they
         * apply it. */
        consensus_hurry(relay->shard->consensus);
    }
}

void commits_applied(struct relay *relay, const struct replica *replica, uint64_t position,
                     struct slice messages, struct kv_block *block)
{
    const struct positions *last = &relay->commits.last;
    uint64_t before = positions_highest(last, replica->group);
    if (position <= before) {
        return;
    }
    for (uint32_t at = replica->first; positions_lowest(last, replica->group) < before;) {
        uint32_t part = even_part(last, replica->group, at);
        struct relay_item quiet = { RELAY_QUIET,
                                    .numbers = { part, before, positions_lowest(last, part) } };
        if (quiet.numbers[2] < before) {
            chain_add(relay, replica, &quiet);
        }
        at += group_width(part);
    }
    chain_add(
        relay, replica,
        &(struct relay_item){ RELAY_ENTRY, { replica->group, position, before }, messages, block });
}

void commits_skipped(struct relay *relay, const struct replica *replica, uint64_t index)
{
    if (index > 0) {
        positions_raise(&relay->commits.last, replica->group, end_of(index));
        commits_group(relay, replica->group)->skipped = end_of(index);
        relay->commits.has_skipped = true;
        relay->is_due = true;
    }
}

static void group_forget(struct relay_group *of, uint64_t position)
{
    if (of->heard != 0) {
        list_remove(&of->in_heard);
    }
    *of = (struct relay_group){ .applied = min_u64(of->applied, position),
                                .skipped = min_u64(of->skipped, position) };
}

void relay_forget_commits(struct relay *relay, uint32_t group, uint64_t index)
{
    struct relay_commits *commits = &relay->commits;
    uint64_t position = index > 0 ? end_of(index) : 0;
    relay_disconnect(relay, "the cluster may have lost its last commits");
    if (positions_highest(&commits->last, group) > position) {
        commits->backlog.size = 0;
    }
    positions_lower(&commits->last, group, position);
    positions_lower(&commits->delivered, group, position);
    positions_lower(&commits->wanted, group, position);
    /* Groups that existed before a split or merge also have positions in these partitions, and are
     * reset too. */
    uint32_t end = group_first(group) + group_width(group);
    for (uint32_t p = group_first(group); p < end; p++) {
        horizons_clear(&commits->horizons[p]);
    }
    for (uint32_t width = 1; width <= relay->shard->keyspace.count; width *= 2) {
        for (uint32_t first = group_first(group) / width * width; first < end; first += width) {
            group_forget(commits_group(relay, group_number(first, width)), position);
        }
    }
}

/* ── fetching missed messages ────────────────────────────────────────────────────────────────── */

void commits_note_ahead(struct relay *relay, const struct relay_node *node,
                        const struct relay_item *word)
{
    struct relay_group *of = commits_group(relay, (uint32_t)word->numbers[0]);
    of->ahead.streamed = of->ahead.link == node->from.link ? of->ahead.streamed : 0;
    of->ahead.node = (uint32_t)(node - relay->nodes);
    of->ahead.link = node->from.link;
    of->ahead.position = word->numbers[1];
}

void commits_note_streamed(struct relay *relay, const struct relay_node *node,
                           const struct relay_item *item)
{
    if (item->type == RELAY_ENTRY || item->type == RELAY_LED || item->type == RELAY_COMMITTED) {
        struct relay_group *of = commits_group(relay, (uint32_t)item->numbers[0]);
        if (of->ahead.link == node->from.link) {
            of->ahead.streamed = item->numbers[1];
        }
    }
}

bool commits_are_under_way(const struct relay *relay, uint32_t group)
{
    const struct relay_group *of = commits_group(relay, group);
    const struct relay_stream *stream = &relay->nodes[of->ahead.node].from;
    uint64_t delivered = positions_lowest(&relay->commits.delivered, group);
    return delivered < of->ahead.position && of->ahead.streamed <= delivered &&
           stream->link == of->ahead.link &&
           relay_now_ms(relay) < stream->heard_ms + RELAY_BEHIND_MS;
}

/* Returns the lowest delivered position among the group's partitions that lack messages, or
 * UINT64_MAX if none lacks any. */
static uint64_t missing_from(const struct relay_commits *commits, const struct replica *replica)
{
    uint64_t from = UINT64_MAX;
    if (positions_lowest(&commits->delivered, replica->group) >=
        positions_highest(&commits->wanted, replica->group)) {
        return from;
    }
    for (uint32_t p = replica->first; p < replica->first + replica->width; p++) {
        uint64_t delivered = positions_lowest(&commits->delivered, p);
        if (delivered < from && delivered < positions_lowest(&commits->wanted, p)) {
            from = delivered;
        }
    }
    return from;
}

static void give_up(struct relay *relay, const struct replica *replica)
{
    if (push_has_subscribers(relay->push)) {
        relay_disconnect(relay, "this node lacks messages that no other one has kept");
    }
    for (uint32_t p = replica->first; p < replica->first + replica->width; p++) {
        positions_raise(&relay->commits.delivered, p, positions_lowest(&relay->commits.wanted, p));
    }
}

/* Tries to obtain a group's missing messages, and asks other nodes only if there is no progress.
 * Returns true if messages are still missing. */
static bool catch_up(struct relay *relay, const struct replica *replica, uint64_t passed_ms)
{
    struct relay_group *of = commits_group(relay, replica->group);
    uint64_t from = missing_from(&relay->commits, replica);
    const struct relay_node *leader = &relay->nodes[of->held_by];
    if (from != UINT64_MAX && (commits_are_under_way(relay, replica->group) ||
                               (leader->awaits_stream && relay_queue_size(&leader->held) > 0))) {
        passed_ms = 0;
    }
    if (has_several_groups(relay) && !is_unled(relay, of) && from != UINT64_MAX) {
        of->stuck_ms = from + 1 == of->stuck_before ? of->stuck_ms + passed_ms : 0;
        of->stuck_before = from + 1;
        of->unled_until_ms = of->stuck_ms >= RELAY_LEADER_MS ? UNTIL_CAUGHT_UP : 0;
        return true;
    }
    if (from != UINT64_MAX) {
        of->unled_until_ms = has_several_groups(relay) ? UNTIL_CAUGHT_UP : 0;
        commits_answer(relay, &relay->nodes[RELAY_SELF], replica->group, from);
        from = missing_from(&relay->commits, replica);
    }
    if (from == UINT64_MAX && of->unled_until_ms == UNTIL_CAUGHT_UP) {
        of->unled_until_ms = relay_now_ms(relay) + UNLED_MS;
    }
    bool is_stuck = from != UINT64_MAX && from + 1 == of->stuck_before;
    of->stuck_before = from + 1;
    of->stuck_ms = is_stuck ? of->stuck_ms + passed_ms : 0;
    if (is_stuck &&
        (of->stuck_ms >= relay_behind_ms(relay) || !push_has_subscribers(relay->push))) {
        give_up(relay, replica);
    } else if (is_stuck) {
        struct relay_item ask = { RELAY_ASK, .numbers = { replica->group, from } };
        for (uint32_t i = RELAY_SELF + 1; i < relay->nodes_count; i++) {
            if (relay->nodes[i].from.is_open) {
                relay_send(relay, &relay->nodes[i].from, &ask);
            }
        }
    }
    return from != UINT64_MAX;
}

bool commits_step(struct relay *relay)
{
    struct relay_commits *commits = &relay->commits;
    const struct consensus *consensus = relay->shard->consensus;
    uint64_t passed_ms = relay_now_ms(relay) - commits->looked_ms;
    if (!(commits->is_behind || commits->has_skipped) || passed_ms < LOOK_EVERY_MS) {
        return commits->is_behind || commits->has_skipped;
    }
    commits->looked_ms = relay_now_ms(relay);
    /* Log entries that this node has skipped, as by installing a snapshot, are announced, so that
     * all nodes fetch their messages while the previous replicas still have them. */
    for (uint32_t i = 0; commits->has_skipped && i < relay->nodes_count; i++) {
        if (relay->nodes[i].to.is_open) {
            commits_say_reached(relay, &relay->nodes[i]);
        }
    }
    commits->has_skipped = false;
    bool is_behind = false;
    for (uint32_t i = 0; i + 1 < consensus->count; i++) {
        is_behind |= catch_up(relay, consensus->replicas[i],
                              passed_ms < PAUSE_MS_MAX ? passed_ms : PAUSE_MS_MAX);
    }
    commits->is_behind = is_behind;
    return is_behind;
}
