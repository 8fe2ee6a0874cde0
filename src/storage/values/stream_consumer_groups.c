/*
 * stream_consumer_groups.c — a stream's consumer groups, their consumers and their pending entries
 * (stream.h).
 *
 * Each pending entry is stored twice: by id, with its owner, and by owner and id.  In a group that
 * claims entries while it reads, it is also indexed by delivery time.
 *
 * Read next: stream_row_format.h.
 */
#include "storage/values/stream.h"

#include "base/assert.h"
#include "base/endian.h"
#include "base/mem.h"
#include "base/varint.h"
#include "storage/values/stream_row_format.h"

static const struct slice nothing = { "", 0 };

static uint64_t rank_of(const struct items_large *stream, uint64_t order, struct slice key)
{
    return tree_rank(&stream->members, order, key);
}

/* Removes the items of the stream's metadata tree whose sort keys are in [order, end_order). */
static void remove_orders(struct items_large *stream, uint64_t order, uint64_t end_order)
{
    uint64_t rank = rank_of(stream, order, nothing);
    tree_remove(stream->heap, &stream->members, rank, rank_of(stream, end_order, nothing) - rank);
}

static void put(struct items_large *stream, uint64_t order, struct slice key, struct slice value)
{
    struct tree_item row = { .order = order, .key = key, .value = value };
    ASSERT(stream->shared.refs == 1);
    (void)tree_put(stream->heap, &stream->members, &row);
}

static void names_begin(const struct items_large *stream, uint64_t number, unsigned table,
                        struct stream_names *out)
{
    uint64_t rank = rank_of(stream, stream_order(number, table), nothing);
    out->stream = stream;
    out->left = rank_of(stream, stream_order(number, table + 1), nothing) - rank;
    tree_walk_begin(&out->tree, &stream->members, rank);
}

static bool names_next(struct stream_names *names, struct tree_item *out)
{
    if (names->left == 0) {
        return false;
    }
    names->left -= 1;
    return tree_next(&names->tree, out);
}

/* ── numbers ─────────────────────────────────────────────────────────────────────────────────── */

static void mark(uint8_t *used, uint64_t number)
{
    used[number / 8] |= (uint8_t)(1u << number % 8);
}

/* Returns the lowest internal number that no group or consumer has, or 0 if all are taken. */
static uint64_t free_number(const struct items_large *stream)
{
    uint8_t *used = mem_zalloc(STREAM_NUMBER_MAX / 8 + 1);
    struct stream_names groups;
    struct stream_names consumers;
    struct stream_group group;
    struct stream_consumer consumer;
    struct slice name;
    for (stream_groups(stream, &groups); stream_groups_next(&groups, &name, &group);) {
        mark(used, group.number);
        stream_consumers(stream, &group, &consumers);
        while (stream_consumers_next(&consumers, &name, &consumer)) {
            mark(used, consumer.number);
        }
    }
    uint64_t number = 1;
    while (number <= STREAM_NUMBER_MAX && (used[number / 8] >> number % 8 & 1) != 0) {
        number += 1;
    }
    mem_free(used);
    return number <= STREAM_NUMBER_MAX ? number : 0;
}

bool stream_has_numbers(const struct items_large *stream)
{
    return stream_head(stream).numbers < STREAM_NUMBER_MAX || free_number(stream) != 0;
}

uint64_t stream_new_number(struct items_large *stream)
{
    struct stream_head head = stream_head(stream);
    if (head.numbers >= STREAM_NUMBER_MAX) {
        uint64_t number = free_number(stream);
        /* The caller has checked with stream_has_numbers that a number is free. */
        ASSERT(number != 0);
        return number;
    }
    head.numbers += 1;
    stream_set_head(stream, &head);
    return head.numbers;
}

/* ── groups ──────────────────────────────────────────────────────────────────────────────────── */

static struct stream_group group_of(const struct items_large *stream, const struct tree_item *row)
{
    struct tree_item mark;
    const char *at = row->value.data;
    uint64_t indexes = stream_order(load_u64(at), STREAM_INDEXES);
    return (struct stream_group){
        .number = load_u64(at),
        .last = { load_u64(at + 8), load_u64(at + 16) },
        .read = (int64_t)load_u64(at + 24),
        .has_deliveries = tree_find(&stream->members, indexes, nothing, &mark),
    };
}

bool stream_group_find(const struct items_large *stream, struct slice name,
                       struct stream_group *out)
{
    struct tree_item row;
    bool is_there = tree_find(&stream->members, stream_order(0, STREAM_GROUPS), name, &row);
    if (is_there) {
        *out = group_of(stream, &row);
    }
    return is_there;
}

void stream_group_put(struct items_large *stream, struct slice name, struct stream_group *group)
{
    group->number = group->number == 0 ? stream_new_number(stream) : group->number;
    const uint64_t words[] = { group->number, group->last.ms, group->last.seq,
                               (uint64_t)group->read };
    static_assert(sizeof(words) == STREAM_GROUP_BYTES, "as group_of reads it");
    put(stream, stream_order(0, STREAM_GROUPS), name, slice_make(words, sizeof(words)));
}

void stream_group_delete(struct items_large *stream, struct slice name,
                         const struct stream_group *group)
{
    struct stream_names consumers;
    struct stream_consumer consumer;
    struct slice unused;
    uint64_t order = stream_order(group->number, STREAM_CONSUMERS);
    for (;;) {
        /* Each iteration deletes the first remaining consumer.  The iterator is restarted because
         * the tree changes. */
        stream_consumers(stream, group, &consumers);
        if (!stream_consumers_next(&consumers, &unused, &consumer)) {
            break;
        }
        tree_remove(stream->heap, &stream->members, rank_of(stream, order, nothing), 1);
        remove_orders(stream, stream_order(consumer.number, STREAM_OWNED),
                      stream_order(consumer.number, STREAM_OWNED + 1));
    }
    (void)tree_delete(stream->heap, &stream->members, stream_order(0, STREAM_GROUPS), name);
    remove_orders(stream, stream_order(group->number, STREAM_NUMBERS),
                  stream_order(group->number, STREAM_INDEXES + 1));
}

void stream_groups(const struct items_large *stream, struct stream_names *out)
{
    names_begin(stream, 0, STREAM_GROUPS, out);
}

bool stream_groups_next(struct stream_names *names, struct slice *out_name,
                        struct stream_group *out)
{
    struct tree_item row;
    bool is_there = names_next(names, &row);
    if (is_there) {
        *out_name = row.key;
        *out = group_of(names->stream, &row);
    }
    return is_there;
}

/* ── consumers ───────────────────────────────────────────────────────────────────────────────── */

static struct stream_consumer consumer_of(const struct tree_item *row)
{
    const char *at = row->value.data;
    return (struct stream_consumer){
        .number = load_u64(at),
        .seen_ms = (int64_t)load_u64(at + 8),
        .active_ms = (int64_t)load_u64(at + 16),
    };
}

static struct slice number_key(char *room, uint64_t number)
{
    return slice_make(room, (size_t)(stream_number_write(room, number) - room));
}

bool stream_consumer_find(const struct items_large *stream, const struct stream_group *group,
                          struct slice name, struct stream_consumer *out)
{
    struct tree_item row;
    uint64_t order = stream_order(group->number, STREAM_CONSUMERS);
    bool is_there = tree_find(&stream->members, order, name, &row);
    if (is_there) {
        *out = consumer_of(&row);
    }
    return is_there;
}

void stream_consumer_put(struct items_large *stream, const struct stream_group *group,
                         struct slice name, struct stream_consumer *consumer)
{
    if (consumer->number == 0) {
        char room[STREAM_NUMBER_BYTES_MAX];
        consumer->number = stream_new_number(stream);
        put(stream, stream_order(group->number, STREAM_NUMBERS), number_key(room, consumer->number),
            name);
    }
    const uint64_t words[] = { consumer->number, (uint64_t)consumer->seen_ms,
                               (uint64_t)consumer->active_ms };
    static_assert(sizeof(words) == STREAM_CONSUMER_BYTES, "as consumer_of reads it");
    put(stream, stream_order(group->number, STREAM_CONSUMERS), name,
        slice_make(words, sizeof(words)));
}

void stream_consumer_delete(struct items_large *stream, const struct stream_group *group,
                            struct slice name, const struct stream_consumer *consumer)
{
    char room[STREAM_NUMBER_BYTES_MAX];
    struct stream_pending pending;
    struct stream_id from = { 0 };
    while (stream_pending_from(stream, group, consumer->number, from, &pending)) {
        (void)stream_pending_delete(stream, group, pending.id);
        from = pending.id;
    }
    (void)tree_delete(stream->heap, &stream->members, stream_order(group->number, STREAM_NUMBERS),
                      number_key(room, consumer->number));
    (void)tree_delete(stream->heap, &stream->members, stream_order(group->number, STREAM_CONSUMERS),
                      name);
}

struct slice stream_consumer_name(const struct items_large *stream,
                                  const struct stream_group *group, uint64_t number)
{
    char room[STREAM_NUMBER_BYTES_MAX];
    struct tree_item row;
    bool is_there = tree_find(&stream->members, stream_order(group->number, STREAM_NUMBERS),
                              number_key(room, number), &row);
    return is_there ? row.value : nothing;
}

void stream_consumers(const struct items_large *stream, const struct stream_group *group,
                      struct stream_names *out)
{
    names_begin(stream, group->number, STREAM_CONSUMERS, out);
}

bool stream_consumers_next(struct stream_names *names, struct slice *out_name,
                           struct stream_consumer *out)
{
    struct tree_item row;
    bool is_there = names_next(names, &row);
    if (is_there) {
        *out_name = row.key;
        *out = consumer_of(&row);
    }
    return is_there;
}

/* ── pending entries ─────────────────────────────────────────────────────────────────────────── */

/* The position (sort key and key) of a pending entry in the stream's metadata tree, among those of
 * its consumer or of its group. */
struct place {
    uint64_t order;
    char room[STREAM_NUMBER_BYTES_MAX + STREAM_KEY_BYTES_MAX];
    struct slice key;
};

static const struct place *place_of(struct place *place, const struct stream_group *group,
                                    uint64_t owner, struct stream_id id)
{
    place->order = stream_time_order(id) + (owner == 0 ? stream_order(group->number, STREAM_PENDING)
                                                       : stream_order(owner, STREAM_OWNED));
    char *end = stream_number_write(stream_number_write(place->room, id.ms), id.seq);
    place->key = slice_make(place->room, (size_t)(end - place->room));
    return place;
}

/* Computes the tree position of a pending entry in the group's index by delivery time, and returns
 * `place`. */
static const struct place *delivery_place(struct place *place, const struct stream_group *group,
                                          const struct stream_pending *pending)
{
    struct stream_id time = { .ms = (uint64_t)pending->delivered_ms };
    place->order = stream_order(group->number, STREAM_INDEXES) + stream_time_order(time);
    char *end = stream_number_write(place->room, time.ms);
    end = stream_number_write(stream_number_write(end, pending->id.ms), pending->id.seq);
    place->key = slice_make(place->room, (size_t)(end - place->room));
    return place;
}

/* Returns the first sort key after the section (table) of the stream's metadata tree that `place`
 * is in, such as one group's pending entries. */
static uint64_t end_of(const struct place *place)
{
    return ((place->order >> STREAM_TABLE_SHIFT) + 1) << STREAM_TABLE_SHIFT;
}

static bool remove_at(struct items_large *stream, const struct place *place)
{
    return tree_delete(stream->heap, &stream->members, place->order, place->key);
}

uint64_t stream_pending_count(const struct items_large *stream, const struct stream_group *group,
                              uint64_t owner, struct stream_id from)
{
    struct place place;
    (void)place_of(&place, group, owner, from);
    return rank_of(stream, end_of(&place), nothing) - rank_of(stream, place.order, place.key);
}

static void pending_read(const struct tree_item *row, struct stream_pending *out)
{
    uint64_t delivered_ms = 0;
    const char *at = row->value.data;
    const char *end = at + row->value.size;
    at = varint_read_only(at, end, &out->owner);
    at = varint_read_only(at, end, &delivered_ms);
    at = varint_read_only(at, end, &out->times);
    /* Rows from the disk or from other nodes were validated on arrival, so decoding cannot fail. */
    ASSERT(at == end);
    out->delivered_ms = (int64_t)delivered_ms;
    (void)stream_id_read(row->key.data, row->key.data + row->key.size, &out->id);
}

bool stream_pending_find(const struct items_large *stream, const struct stream_group *group,
                         struct stream_id id, struct stream_pending *out)
{
    struct place place;
    struct tree_item row;
    (void)place_of(&place, group, 0, id);
    bool is_there = tree_find(&stream->members, place.order, place.key, &row);
    if (is_there) {
        pending_read(&row, out);
    }
    return is_there;
}

bool stream_pending_from(const struct items_large *stream, const struct stream_group *group,
                         uint64_t owner, struct stream_id id, struct stream_pending *out)
{
    struct place place;
    struct tree_item row;
    (void)place_of(&place, group, owner, id);
    if (!tree_at(&stream->members, rank_of(stream, place.order, place.key), &row) ||
        row.order >= end_of(&place)) {
        return false;
    }
    if (owner == 0) {
        pending_read(&row, out);
        return true;
    }
    return stream_id_read(row.key.data, row.key.data + row.key.size, &out->id) != NULL &&
           stream_pending_find(stream, group, out->id, out);
}

/* Starts iterating over the pending entries of a consumer, or of the group if `owner` is 0, from
 * the id `from` on.  Returns the rank in the metadata tree just past the last of them. */
static uint64_t pending_rows(const struct items_large *stream, const struct stream_group *group,
                             uint64_t owner, struct stream_id from, struct stream_names *out)
{
    struct place place;
    (void)place_of(&place, group, owner, from);
    uint64_t rank = rank_of(stream, place.order, place.key);
    out->stream = stream;
    out->left = rank_of(stream, end_of(&place), nothing) - rank;
    tree_walk_begin(&out->tree, &stream->members, rank);
    return rank + out->left;
}

void stream_pendings(const struct items_large *stream, const struct stream_group *group,
                     uint64_t owner, struct stream_id from, struct stream_pendings *out)
{
    *out = (struct stream_pendings){ .group = group, .owner = owner };
    out->all_end = pending_rows(stream, group, 0, from, &out->all);
    if (owner != 0) {
        (void)pending_rows(stream, group, owner, from, &out->owned);
    }
}

/* A consumer's list of pending entries holds only ids.  The other details are in the group's list,
 * where that id is usually among the next few, since entries are delivered in batches. */
bool stream_pendings_next(struct stream_pendings *pendings, struct stream_pending *out)
{
    enum { NEAR_ROWS = 4 };
    struct tree_item owned = { 0 };
    struct tree_item row;
    if (pendings->owner != 0 && !names_next(&pendings->owned, &owned)) {
        return false;
    }
    for (uint32_t i = 0; i < NEAR_ROWS && names_next(&pendings->all, &row); i++) {
        if (pendings->owner == 0 || slice_equal(row.key, owned.key)) {
            pending_read(&row, out);
            return true;
        }
    }
    if (pendings->owner == 0 ||
        stream_id_read(owned.key.data, owned.key.data + owned.key.size, &out->id) == NULL) {
        return false;
    }
    struct place place;
    const struct items_large *stream = pendings->all.stream;
    (void)place_of(&place, pendings->group, 0, out->id);
    uint64_t rank = rank_of(stream, place.order, place.key);
    pendings->all.left = pendings->all_end - rank;
    tree_walk_begin(&pendings->all.tree, &stream->members, rank);
    if (!names_next(&pendings->all, &row) || !slice_equal(row.key, place.key)) {
        /* A consumer's pending entry can be missing from its group's list only if the stream's
         * metadata is inconsistent. */
        return false;
    }
    pending_read(&row, out);
    return true;
}

void stream_pending_last(const struct items_large *stream, const struct stream_group *group,
                         struct stream_pending *out)
{
    struct tree_item row;
    uint64_t end = stream_order(group->number, STREAM_PENDING + 1);
    bool is_there = tree_at(&stream->members, rank_of(stream, end, nothing) - 1, &row);
    ASSERT(is_there);
    pending_read(&row, out);
}

void stream_pending_put(struct items_large *stream, const struct stream_group *group,
                        const struct stream_pending *pending)
{
    struct place place;
    char value[3 * VARINT_BYTES_MAX];
    struct stream_pending old;
    bool had_owner = stream_pending_find(stream, group, pending->id, &old);
    if (had_owner && old.owner != pending->owner) {
        (void)remove_at(stream, place_of(&place, group, old.owner, pending->id));
    }
    if (!had_owner || old.owner != pending->owner) {
        (void)place_of(&place, group, pending->owner, pending->id);
        put(stream, place.order, place.key, nothing);
    }
    if (group->has_deliveries) {
        if (had_owner) {
            (void)remove_at(stream, delivery_place(&place, group, &old));
        }
        (void)delivery_place(&place, group, pending);
        put(stream, place.order, place.key, nothing);
    }
    char *to = varint_write(value, pending->owner);
    to = varint_write(to, (uint64_t)pending->delivered_ms);
    to = varint_write(to, pending->times);
    (void)place_of(&place, group, 0, pending->id);
    put(stream, place.order, place.key, slice_make(value, (size_t)(to - value)));
}

bool stream_pending_delete(struct items_large *stream, const struct stream_group *group,
                           struct stream_id id)
{
    struct place place;
    struct stream_pending old;
    if (!stream_pending_find(stream, group, id, &old)) {
        return false;
    }
    if (group->has_deliveries) {
        (void)remove_at(stream, delivery_place(&place, group, &old));
    }
    (void)remove_at(stream, place_of(&place, group, old.owner, id));
    return remove_at(stream, place_of(&place, group, 0, id));
}

void stream_deliveries(struct items_large *stream, struct stream_group *group,
                       struct stream_names *out)
{
    struct place place;
    struct stream_pending pending = { 0 };
    struct tree_item mark;
    bool has_more = !group->has_deliveries;
    if (!group->has_deliveries) {
        group->has_deliveries = true;
        put(stream, stream_order(group->number, STREAM_INDEXES), nothing, nothing);
    }
    while (has_more && stream_pending_from(stream, group, 0, pending.id, &pending)) {
        (void)delivery_place(&place, group, &pending);
        put(stream, place.order, place.key, nothing);
        has_more = stream_id_next(&pending.id);
    }
    names_begin(stream, group->number, STREAM_INDEXES, out);
    (void)names_next(out, &mark);
}

bool stream_deliveries_next(struct stream_names *names, struct stream_id *out_id,
                            uint64_t *out_delivered_ms)
{
    struct tree_item row;
    if (!names_next(names, &row)) {
        return false;
    }
    const char *end = row.key.data + row.key.size;
    const char *at = stream_number_read(row.key.data, end, out_delivered_ms);
    return at != NULL && stream_id_read(at, end, out_id) != NULL;
}
