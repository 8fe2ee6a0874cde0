/*
 * wait_queues.c — see wait_queues.h.  Order: the table of queues, entries, serving, expecting,
 * arriving, the periodic step.
 */
#include "request/exec/block/wait_queues.h"

#include "base/assert.h"
#include "base/mem.h"
#include "db/overlay/overlay.h"
#include "io/io.h"
#include "partition/disk_tier/needed_values_of_command.h"
#include "partition/disk_tier/tier.h"
#include "partition/key_locks.h"
#include "partition/shard.h"
#include "replication/consensus.h"
#include "request/common/dispatch.h"
#include "request/exec/block/leader_side_pop_receiver.h"

enum {
    BUCKETS_FIRST = 64,
    ENTRIES_FIRST = 64,
    /* The polling interval for events that no change of a key announces, such as stream entries
     * becoming idle. */
    POLL_MS = 10,
};

/* The queue of clients that wait for the same thing: the same key, kind of value, consumer group
 * and minimum idle time. */
struct wait_queue {
    struct wait_queue *next_in_bucket;
    struct list in_all, in_changed, in_polled, in_expecting;
    /* The waiting entries, in order of `arrival`. */
    struct list waiting;
    uint64_t hash;
    /* The number of the key's elements that are reserved for granted entries. */
    uint64_t reserved;
    /* The number of reserved elements whose pops were logged directly after the push, without first
     * telling the waiters to pop. */
    uint64_t handed;
    /* The number of elements that a logged push is about to add.  It is valid while the queue is in
     * the `expecting` list. */
    uint64_t expected;
    uint32_t partition;
    /* The handle of the read that loads the key's value from disk
     * (storage/snapshot/cold_value_reads.h), or 0. */
    uint32_t cold_ticket;
    /* The number of the queue's entries, in any state. */
    uint32_t entries;
    /* The condition that the entries wait for.  Its key and group point into `names`, and it names
     * no consumer. */
    struct wait_condition condition;
    char names[];
};

enum entry_state { ENTRY_ARRIVING, ENTRY_WAITING, ENTRY_GRANTED, ENTRY_LAPSED };

struct wait_entry {
    /* The entry's link in queues->arriving, its queue's `waiting`, or queues->granted, depending on
     * its state. */
    struct list in_list;
    struct list in_doubted;
    struct wait_queue *queue;
    struct block_link *link;
    enum entry_state state;
    uint64_t id, arrival;
    /* The most elements that the waiter's command takes, or 0 for all. */
    uint64_t count;
    struct stream_id after;
    /* The waiter's leader-side pop, or NULL.  The entry owns it until it runs. */
    struct proxy *proxy;
    bool is_handed;
    /* The number of elements that are reserved for this entry while it is granted. */
    uint64_t reserved;
    /* The time at which the entry loses the elements reserved for it, or at which it leaves the
     * `doubted` list of possibly repeated requests. */
    uint64_t lapse_ms;
    /* These flags come with the request to join the queue (ENTER), and matter only until that
     * request is answered. */
    bool is_first, is_after_last;
    /* The id and term of the read index that was requested for this entry.  The term is 0 if none
     * was. */
    uint64_t read_id, read_term;
    uint64_t client, seq;
    size_t consumer_size;
    char consumer[] COUNTED_BY(consumer_size);
};

static void on_change(void *context, const struct key_change *change);
static void on_effects(void *context, struct effects *effects);
static bool awaits(void *context, uint64_t hash);

void wait_queues_init(struct wait_queues *queues, struct dispatch *dispatch,
                      struct block_links *links)
{
    *queues = (struct wait_queues){
        .dispatch = dispatch,
        .shard = dispatch->shard,
        .links = links,
        .listener = { .on_change = on_change,
                      .on_effects = on_effects,
                      .awaits = awaits,
                      .context = queues },
    };
    list_init(&queues->all);
    list_init(&queues->changed);
    list_init(&queues->polled);
    list_init(&queues->expecting);
    list_init(&queues->arriving);
    list_init(&queues->granted);
    list_init(&queues->doubted);
}

void wait_queues_deinit(struct wait_queues *queues)
{
    ASSERT(queues->count == 0);
    mem_free(queues->buckets);
}

/* ── the table of queues ─────────────────────────────────────────────────────────────────────── */

static struct wait_queue **bucket_of(const struct wait_queues *queues, uint64_t hash)
{
    return &queues->buckets[hash & (queues->buckets_count - 1)];
}

static void bucket_add(struct wait_queues *queues, struct wait_queue *queue)
{
    struct wait_queue **bucket = bucket_of(queues, queue->hash);
    queue->next_in_bucket = *bucket;
    *bucket = queue;
}

static void buckets_grow(struct wait_queues *queues)
{
    mem_free(queues->buckets);
    queues->buckets_count = queues->buckets_count == 0 ? BUCKETS_FIRST : 2 * queues->buckets_count;
    queues->buckets = mem_zalloc(queues->buckets_count * sizeof(struct wait_queue *));
    for (struct list *at = queues->all.next; at != &queues->all; at = at->next) {
        bucket_add(queues, OWNER_OF(at, struct wait_queue, in_all));
    }
}

static bool is_same_wish(const struct wait_condition *a, const struct wait_condition *b)
{
    return a->kind == b->kind && a->claims == b->claims && a->min_idle_ms == b->min_idle_ms &&
           slice_equal(a->key, b->key) && slice_equal(a->group, b->group);
}

static struct wait_queue *queue_new(const struct wait_condition *condition)
{
    struct slice key = condition->key;
    struct slice group = condition->group;
    struct wait_queue *queue = mem_zalloc(sizeof(*queue) + key.size + group.size);
    queue->condition = *condition;
    queue->condition.key.data = memcpy(queue->names, key.data, key.size);
    queue->condition.group.data = memcpy(queue->names + key.size, group.data, group.size);
    queue->condition.consumer = slice_from("");
    list_init(&queue->in_changed);
    list_init(&queue->in_polled);
    list_init(&queue->in_expecting);
    list_init(&queue->waiting);
    return queue;
}

static struct wait_queue *queue_open(struct wait_queues *queues,
                                     const struct wait_condition *condition)
{
    struct keyspace *keyspace = &queues->shard->keyspace;
    uint64_t hash = keyspace_hash(keyspace, condition->key);
    if (queues->count == queues->buckets_count) {
        buckets_grow(queues);
    }
    for (struct wait_queue *at = *bucket_of(queues, hash); at != NULL; at = at->next_in_bucket) {
        if (at->hash == hash && is_same_wish(&at->condition, condition)) {
            return at;
        }
    }
    struct wait_queue *queue = queue_new(condition);
    queue->hash = hash;
    queue->partition = keyspace_partition(keyspace, condition->key);
    bucket_add(queues, queue);
    list_push(&queues->all, &queue->in_all);
    if (queues->count++ == 0) {
        changes_listen(&keyspace->changes, &queues->listener);
    }
    return queue;
}

static void queue_close(struct wait_queues *queues, struct wait_queue *queue)
{
    struct wait_queue **at = bucket_of(queues, queue->hash);
    while (*at != queue) {
        at = &(*at)->next_in_bucket;
    }
    *at = queue->next_in_bucket;
    list_remove(&queue->in_all);
    list_remove(&queue->in_changed);
    list_remove(&queue->in_polled);
    list_remove(&queue->in_expecting);
    mem_free(queue);
    if (--queues->count == 0) {
        changes_unlisten(&queues->shard->keyspace.changes, &queues->listener);
        queues->are_all_changed = false;
    }
}

static void queue_touch(struct wait_queues *queues, struct wait_queue *queue)
{
    if (list_is_empty(&queue->in_changed) && !list_is_empty(&queue->waiting)) {
        list_push(&queues->changed, &queue->in_changed);
    }
}

static void on_change(void *context, const struct key_change *change)
{
    struct wait_queues *queues = context;
    if (change->kind == CHANGE_FLUSHED || change->kind == CHANGE_REPLACED) {
        queues->are_all_changed = true;
        return;
    }
    for (struct wait_queue *at = *bucket_of(queues, change->hash); at != NULL;
         at = at->next_in_bucket) {
        if (at->hash == change->hash) {
            queue_touch(queues, at);
        }
    }
}

static bool awaits(void *context, uint64_t hash)
{
    const struct wait_queue *at = *bucket_of(context, hash);
    while (at != NULL && at->hash != hash) {
        at = at->next_in_bucket;
    }
    return at != NULL;
}

/* ── entries ─────────────────────────────────────────────────────────────────────────────────── */

static struct wait_entry *entry_of(struct list *node)
{
    return OWNER_OF(node, struct wait_entry, in_list);
}

static void link_make_room(struct block_link *link, uint32_t slot)
{
    uint32_t capacity = link->entries_capacity == 0 ? ENTRIES_FIRST : link->entries_capacity;
    while (capacity <= slot) {
        capacity *= 2;
    }
    if (capacity > link->entries_capacity) {
        size_t size = sizeof(struct wait_entry *);
        link->entries = mem_realloc(link->entries, capacity * size);
        memset(link->entries + link->entries_capacity, 0,
               (capacity - link->entries_capacity) * size);
        link->entries_capacity = capacity;
    }
}

static struct wait_entry *entry_new(struct wait_queues *queues, struct block_link *link,
                                    const struct block_message *message)
{
    const struct wait_condition *condition = &message->condition;
    struct wait_entry *entry = mem_alloc(sizeof(*entry) + condition->consumer.size);
    *entry = (struct wait_entry){
        .queue = queue_open(queues, condition),
        .link = link,
        .state = ENTRY_ARRIVING,
        .id = message->id,
        .arrival = ++queues->arrivals,
        .count = condition->count,
        .after = condition->after,
        .is_first = message->is_first,
        .is_after_last = condition->is_after_last,
        .client = message->client,
        .seq = message->seq,
        .consumer_size = condition->consumer.size,
    };
    memcpy(entry->consumer, condition->consumer.data, condition->consumer.size);
    entry->queue->entries++;
    list_init(&entry->in_doubted);
    list_push(&queues->arriving, &entry->in_list);
    return entry;
}

/* Takes the entry out of its lists, and releases its reserved elements for the next waiter. */
static void entry_release(struct wait_queues *queues, struct wait_entry *entry)
{
    list_remove(&entry->in_list);
    list_remove(&entry->in_doubted);
    if (entry->reserved > 0) {
        entry->queue->reserved -= entry->reserved;
        entry->queue->handed -= entry->is_handed ? entry->reserved : 0;
        entry->is_handed = false;
        entry->reserved = 0;
        queue_touch(queues, entry->queue);
    }
}

static void entry_return_pop(struct wait_entry *entry)
{
    proxy_return(entry->proxy);
    entry->proxy = NULL;
}

static void entry_free(struct wait_queues *queues, struct wait_entry *entry)
{
    entry_return_pop(entry);
    entry_release(queues, entry);
    entry->link->entries[block_slot(entry->id)] = NULL;
    if (--entry->queue->entries == 0) {
        queue_close(queues, entry->queue);
    }
    mem_free(entry);
}

/* Inserts the entry into its queue in order of arrival.  Its place is either at the end or near the
 * head. */
static void entry_wait(struct wait_entry *entry)
{
    struct list *waiting = &entry->queue->waiting;
    struct list *before = waiting;
    if (!list_is_empty(waiting) && entry_of(waiting->previous)->arrival > entry->arrival) {
        for (before = waiting->next; entry_of(before)->arrival < entry->arrival;) {
            before = before->next;
        }
    }
    list_push(before, &entry->in_list);
    entry->state = ENTRY_WAITING;
}

static bool enter(struct wait_queues *queues, struct block_link *link,
                  const struct block_message *message)
{
    struct wait_entry *entry = entry_new(queues, link, message);
    link->entries[block_slot(message->id)] = entry;
    entry->proxy = message->call.size > 0 ? proxy_new(queues, link, message) : NULL;
    return message->call.size == 0 || entry->proxy != NULL;
}

bool wait_queues_take(struct wait_queues *queues, struct block_link *link,
                      const struct block_message *message)
{
    uint32_t slot = block_slot(message->id);
    link_make_room(link, slot);
    struct wait_entry *entry = link->entries[slot];
    if (message->type == BLOCK_ENTER) {
        return entry == NULL && enter(queues, link, message);
    }
    if (entry == NULL || entry->id != message->id) {
        return false;
    }
    if (message->type == BLOCK_LEAVE) {
        entry_free(queues, entry);
        return true;
    }
    if (message->type == BLOCK_WITHDRAW) {
        entry_return_pop(entry);
        return true;
    }
    if (entry->state != ENTRY_GRANTED && entry->state != ENTRY_LAPSED) {
        return false;
    }
    entry_release(queues, entry);
    entry_wait(entry);
    queue_touch(queues, entry->queue);
    return true;
}

void wait_queues_drop(struct wait_queues *queues, struct block_link *link)
{
    for (uint32_t slot = 0; slot < link->entries_capacity; slot++) {
        if (link->entries[slot] != NULL) {
            entry_free(queues, link->entries[slot]);
        }
    }
}

/* ── serving ─────────────────────────────────────────────────────────────────────────────────── */

static void tell(const struct wait_entry *entry, enum block_message_type type)
{
    struct block_message message = { .type = type, .id = entry->id, .after = entry->after };
    block_message_write(&message, &entry->link->outbox);
}

static void reserve(struct wait_queues *queues, struct wait_entry *entry, uint64_t reserved)
{
    list_remove(&entry->in_list);
    list_remove(&entry->in_doubted);
    list_push(&queues->granted, &entry->in_list);
    entry->state = ENTRY_GRANTED;
    entry->reserved = reserved;
    entry->lapse_ms = queues->shard->timer_ms + BLOCK_GRANT_MS;
    entry->queue->reserved += reserved;
}

static void grant(struct wait_queues *queues, struct wait_entry *entry, uint64_t reserved)
{
    reserve(queues, entry, reserved);
    entry_return_pop(entry);
    tell(entry, BLOCK_READY);
}

/* Returns how many of `count` available elements the entry's pop would take. */
static uint64_t share_of(const struct wait_entry *entry, uint64_t count)
{
    return entry->count != 0 && entry->count < count ? entry->count : count;
}

static bool is_past(const struct wait_offer *offer, const struct wait_entry *entry)
{
    return stream_id_compare(offer->top, entry->after) > 0;
}

static void serve_offer(struct wait_queues *queues, struct wait_queue *queue,
                        const struct wait_offer *offer)
{
    list_remove(&queue->in_polled);
    if (offer->grows_with_time) {
        list_push(&queues->polled, &queue->in_polled);
    }
    for (struct list *at = queue->waiting.next, *next = NULL; at != &queue->waiting; at = next) {
        struct wait_entry *entry = entry_of(at);
        next = at->next;
        if (queue->condition.kind == WAIT_STREAM) {
            if (is_past(offer, entry)) {
                grant(queues, entry, 0);
            }
        } else if (offer->count == UINT64_MAX) {
            grant(queues, entry, 0);
        } else if (offer->count > queue->reserved) {
            grant(queues, entry, share_of(entry, offer->count - queue->reserved));
        } else {
            return;
        }
    }
}

static void serve(struct wait_queues *queues, struct wait_queue *queue)
{
    struct shard *shard = queues->shard;
    list_remove(&queue->in_changed);
    if (replica_is_leader(consensus_replica(shard->consensus, queue->partition))) {
        struct wait_offer offer =
            blocking_offer(&shard->keyspace, /* effects= */ NULL, shard->now_ms, &queue->condition);
        serve_offer(queues, queue, &offer);
    }
}

bool wait_queues_have(struct wait_queues *queues, struct slice key)
{
    if (queues->count == 0) {
        return false;
    }
    uint64_t hash = keyspace_hash(&queues->shard->keyspace, key);
    const struct wait_queue *at = *bucket_of(queues, hash);
    while (at != NULL && (at->hash != hash || !slice_equal(at->condition.key, key))) {
        at = at->next_in_bucket;
    }
    return at != NULL;
}

/* ── expecting ───────────────────────────────────────────────────────────────────────────────── */

static bool may_expect(const struct wait_queue *queue, struct slice key, uint64_t hash)
{
    return queue->hash == hash && !list_is_empty(&queue->waiting) &&
           queue->condition.kind != WAIT_STREAM && slice_equal(queue->condition.key, key);
}

static void expect(struct wait_queues *queues, struct wait_queue *queue, uint64_t count)
{
    queue->expected = count;
    if (list_is_empty(&queue->in_expecting)) {
        list_push(&queues->expecting, &queue->in_expecting);
    }
}

void wait_queues_expect(struct wait_queues *queues, struct slice key, enum wait_kind kind,
                        uint64_t count)
{
    uint64_t hash = keyspace_hash(&queues->shard->keyspace, key);
    for (struct wait_queue *at = *bucket_of(queues, hash); at != NULL; at = at->next_in_bucket) {
        if (at->condition.kind == kind && may_expect(at, key, hash)) {
            expect(queues, at, count);
        }
    }
}

static void expect_note(struct wait_queues *queues, struct effects *effects, struct slice key,
                        uint64_t hash)
{
    struct shard *shard = queues->shard;
    for (struct wait_queue *at = *bucket_of(queues, hash); at != NULL; at = at->next_in_bucket) {
        if (may_expect(at, key, hash)) {
            struct wait_offer offer =
                blocking_offer(&shard->keyspace, effects, shard->now_ms, &at->condition);
            if (offer.count > at->reserved && offer.count != UINT64_MAX) {
                expect(queues, at, offer.count - at->reserved);
            }
        }
    }
}

static void on_effects(void *context, struct effects *effects)
{
    const struct overlay *overlay = effects->overlay;
    /* Any elements that the queues still expect come from an earlier overlay, whose writes were
     * never logged. */
    wait_queues_expect_nothing(context);
    for (uint32_t i = 0; overlay != NULL && i < overlay->count; i++) {
        expect_note(context, effects, overlay->write_set[i].key, overlay->write_set[i].hash);
    }
}

void wait_queues_pass(struct wait_queues *queues)
{
    list_remove(queues->expecting.next);
}

void wait_queues_expect_nothing(struct wait_queues *queues)
{
    while (!list_is_empty(&queues->expecting)) {
        wait_queues_pass(queues);
    }
}

bool wait_queues_turn(struct wait_queues *queues, struct wait_turn *out)
{
    for (; !list_is_empty(&queues->expecting); wait_queues_pass(queues)) {
        struct wait_queue *queue =
            OWNER_OF(queues->expecting.next, struct wait_queue, in_expecting);
        if (queue->expected > 0 && !list_is_empty(&queue->waiting)) {
            const struct wait_entry *entry = entry_of(queue->waiting.next);
            *out = (struct wait_turn){ entry->link, entry->id, entry->proxy,
                                       .is_behind = queue->reserved != queue->handed };
            return true;
        }
    }
    return false;
}

void wait_queues_hand(struct wait_queues *queues)
{
    struct wait_queue *queue = OWNER_OF(queues->expecting.next, struct wait_queue, in_expecting);
    struct wait_entry *entry = entry_of(queue->waiting.next);
    uint64_t share = share_of(entry, queue->expected);
    queue->expected -= share;
    queue->handed += share;
    entry->is_handed = true;
    entry->proxy = NULL;
    reserve(queues, entry, share);
}

void wait_queues_tell(struct wait_queues *queues)
{
    struct shard *shard = queues->shard;
    struct wait_queue *queue = OWNER_OF(queues->expecting.next, struct wait_queue, in_expecting);
    struct wait_entry *entry = entry_of(queue->waiting.next);
    /* The waiter is not told to pop yet, since it is uncertain that the push brings its element.
     * That must not use up an idempotent request's number, or end the wait with the error that the
     * push is about to meet. */
    if (entry->client != 0 || queue->condition.kind == WAIT_GROUP ||
        blocking_offer(&shard->keyspace, /* effects= */ NULL, shard->now_ms, &queue->condition)
            .needs_run) {
        wait_queues_pass(queues);
        return;
    }
    uint64_t share = share_of(entry, queue->expected);
    queue->expected -= share;
    grant(queues, entry, share);
}

void wait_queues_handed(struct wait_queues *queues, uint64_t link, uint64_t id, bool has_taken)
{
    const struct block_link *found = block_links_find(queues->links, link);
    struct wait_entry *entry = found != NULL ? found->entries[block_slot(id)] : NULL;
    if (entry == NULL || entry->id != id) {
        return;
    }
    if (has_taken) {
        entry_release(queues, entry);
        entry->state = ENTRY_LAPSED;
    }
    tell(entry, BLOCK_READY);
}

/* ── arriving ────────────────────────────────────────────────────────────────────────────────── */

/* Returns true if a linearizable read that arrived with the entry could run now.  Otherwise it
 * requests a read index if one is needed. */
static bool is_confirmed(const struct wait_queues *queues, struct wait_entry *entry)
{
    struct consensus *consensus = queues->shard->consensus;
    struct replica *replica = consensus_replica(consensus, entry->queue->partition);
    if (!replica_is_leader(replica)) {
        /* The waiter's node is going to hear of the new leader, and enter there. */
        return false;
    }
    uint64_t hash = keyspace_hash(&queues->shard->keyspace, entry->queue->condition.key);
    if (locks_hold_key(queues->shard, entry->queue->partition, hash, /* is_write= */ false)) {
        return false;
    }
    if (replica_may_read(replica, consensus->now_ms)) {
        return true;
    }
    if (entry->read_term != replica->term) {
        entry->read_term = replica->term;
        entry->read_id = ++replica->next_read_id;
        consensus_touch(consensus, replica);
    }
    return replica->confirmed_read_id >= entry->read_id && replica->applied >= replica->read_index;
}

/* Returns true if the queue's key is in memory.  Otherwise the key is read from disk, and all
 * entries that arrive for it wait for that one read. */
static bool has_value(const struct wait_queues *queues, struct wait_queue *queue)
{
    struct tier *tier = queues->shard->tier;
    if (UNLIKELY(tier != NULL) && queue->cold_ticket == 0) {
        struct buffer keys = { 0 };
        needed_values_add_key(&queues->shard->keyspace, queue->condition.key, &keys);
        queue->cold_ticket = cold_reads_ask(&tier->reads, &keys, /* is_urgent= */ false);
    }
    if (!tier_is_read(tier, queue->cold_ticket)) {
        return false;
    }
    queue->cold_ticket = 0;
    return true;
}

/* Returns true if the waiter's command gets an answer whatever the key holds: its partition is not
 * served, or it repeats an idempotent request. */
static bool has_own_answer(const struct shard *shard, const struct wait_entry *entry)
{
    uint32_t partition = entry->queue->partition;
    struct slice answer;
    return shard->groups[partition].is_damaged || shard->groups[partition].disputed != 0 ||
           (entry->client != 0 &&
            clients_look_number(&shard->sessions[partition].clients, entry->client, entry->seq,
                                &answer) != SESSION_NEW);
}

static void admit(struct wait_queues *queues, struct wait_entry *entry)
{
    struct shard *shard = queues->shard;
    struct wait_queue *queue = entry->queue;
    struct wait_condition condition = queue->condition;
    condition.consumer = slice_make(entry->consumer, entry->consumer_size);
    struct wait_offer offer =
        blocking_offer(&shard->keyspace, /* effects= */ NULL, shard->now_ms, &condition);
    if (entry->is_after_last) {
        entry->after = offer.last;
    }
    list_remove(&entry->in_list);
    if (condition.kind == WAIT_STREAM && is_past(&offer, entry)) {
        grant(queues, entry, 0);
        return;
    }
    entry_wait(entry);
    if (condition.kind != WAIT_STREAM) {
        serve_offer(queues, queue, &offer);
    }
    if (entry->state != ENTRY_WAITING) {
        return;
    }
    if (entry->is_first && (offer.needs_run || has_own_answer(shard, entry))) {
        grant(queues, entry, 0);
        return;
    }
    tell(entry, offer.count > 0 ? BLOCK_BEHIND : BLOCK_EMPTY);
    if (entry->client != 0 && offer.count > 0) {
        /* An idempotent request may be waiting behind an earlier copy of itself, so its session is
         * checked again later. */
        entry->lapse_ms = shard->timer_ms + BLOCK_GRANT_MS;
        list_push(&queues->doubted, &entry->in_doubted);
    }
}

static void settle_doubts(struct wait_queues *queues)
{
    while (!list_is_empty(&queues->doubted)) {
        struct wait_entry *entry = OWNER_OF(queues->doubted.next, struct wait_entry, in_doubted);
        if (entry->lapse_ms > queues->shard->timer_ms) {
            return;
        }
        list_remove(&entry->in_doubted);
        if (has_own_answer(queues->shard, entry)) {
            grant(queues, entry, 0);
        }
    }
}

static void admit_confirmed(struct wait_queues *queues)
{
    struct shard *shard = queues->shard;
    /* The clock is read again, so that the lease is checked at a time after the entries arrived. */
    consensus_set_clock(shard->consensus, io_clock_ns(shard->io));
    struct list *arriving = &queues->arriving;
    for (struct list *at = arriving->next, *next = NULL; at != arriving; at = next) {
        next = at->next;
        if (is_confirmed(queues, entry_of(at)) && has_value(queues, entry_of(at)->queue)) {
            admit(queues, entry_of(at));
        }
    }
}

/* ── the periodic step ───────────────────────────────────────────────────────────────────────── */

void wait_queues_step(struct wait_queues *queues)
{
    uint64_t now_ms = queues->shard->timer_ms;
    wait_queues_expect_nothing(queues);
    while (!list_is_empty(&queues->granted) && entry_of(queues->granted.next)->lapse_ms <= now_ms) {
        struct wait_entry *entry = entry_of(queues->granted.next);
        entry_release(queues, entry);
        entry->state = ENTRY_LAPSED;
    }
    if (now_ms >= queues->poll_ms) {
        queues->poll_ms = now_ms + POLL_MS;
        settle_doubts(queues);
        while (!list_is_empty(&queues->polled)) {
            struct wait_queue *queue = OWNER_OF(queues->polled.next, struct wait_queue, in_polled);
            list_remove(&queue->in_polled);
            queue_touch(queues, queue);
        }
    }
    if (queues->are_all_changed) {
        queues->are_all_changed = false;
        for (struct list *at = queues->all.next; at != &queues->all; at = at->next) {
            queue_touch(queues, OWNER_OF(at, struct wait_queue, in_all));
        }
    }
    while (!list_is_empty(&queues->changed)) {
        serve(queues, OWNER_OF(queues->changed.next, struct wait_queue, in_changed));
    }
    if (!list_is_empty(&queues->arriving)) {
        admit_confirmed(queues);
    }
}

uint64_t wait_queues_deadline_ms(const struct wait_queues *queues)
{
    if (queues->are_all_changed || !list_is_empty(&queues->changed)) {
        return 0;
    }
    uint64_t lapse_ms =
        list_is_empty(&queues->granted) ? UINT64_MAX : entry_of(queues->granted.next)->lapse_ms;
    bool polls = !list_is_empty(&queues->polled) || !list_is_empty(&queues->arriving) ||
                 !list_is_empty(&queues->doubted);
    return polls && queues->poll_ms < lapse_ms ? queues->poll_ms : lapse_ms;
}
