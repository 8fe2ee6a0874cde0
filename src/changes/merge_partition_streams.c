/*
 * merge_partition_streams.c — see merge_partition_streams.h.  The sections cover the heap,
 * transaction parts, adding records, assembling commits, and creation.
 */
#include "changes/merge_partition_streams.h"

#include "base/array.h"
#include "base/assert.h"
#include "base/hybrid_clock.h"
#include "base/prefetch.h"
#include "base/text.h"

#include <stdlib.h>

enum { BUCKETS = 1024, KEPT_BYTES = 64 << 10 };

/* The queue of one partition's change records.  Its offsets count from the first byte that it has
 * ever held. */
struct queue {
    struct buffer bytes;
    /* The number of bytes dropped from the front of the queue, which is the offset at which `bytes`
     * begins. */
    uint64_t dropped;
    /* The offsets between which complete records wait to be merged.  Incomplete data may follow
     * `tail`. */
    uint64_t head, tail;
    struct change_marks marks;
};

struct place {
    uint64_t offset;
    uint32_t partition;
};

/* A record with one partition's part of a transaction across groups.  It waits in its queue until
 * the transaction's decision is merged. */
struct part {
    struct txn_id id;
    struct place place;
    struct part *next;
};

struct first {
    uint64_t stamp;
    uint32_t partition;
};

struct merge {
    uint32_t count;
    /* An owned min-heap of the partitions' queues that have waiting change records, ordered by the
     * commit timestamp of their first record. */
    struct first *heap;
    uint32_t heap_count;
    uint64_t horizon, highest, bytes;
    bool has_horizon;
    /* An owned array with the locations of the records of the commit being assembled. */
    struct place *places;
    size_t places_count, places_capacity;
    struct buffer commands;
    /* A hash table, by transaction id, of the change records of cross-group transactions that wait
     * for their decision.  This struct owns the chains. */
    struct part *parts[BUCKETS];
    struct queue queues[] COUNTED_BY(count);
};

static const char *record_at(const struct queue *queue, uint64_t offset)
{
    return queue->bytes.data + (offset - queue->dropped);
}

/* ── the heap ────────────────────────────────────────────────────────────────────────────────── */

static void heap_push(struct merge *merge, struct first first)
{
    /* The heap has each partition at most once. */
    ASSERT(merge->heap_count < merge->count);
    uint32_t at = merge->heap_count++;
    for (; at > 0 && merge->heap[(at - 1) / 2].stamp > first.stamp; at = (at - 1) / 2) {
        merge->heap[at] = merge->heap[(at - 1) / 2];
    }
    merge->heap[at] = first;
}

static void heap_replace_top(struct merge *merge, struct first first)
{
    struct first *heap = merge->heap;
    uint32_t count = merge->heap_count;
    uint32_t at = 0;
    heap[count].stamp = UINT64_MAX;
    for (uint32_t child = 1; child < count; at = child, child = 2 * at + 1) {
        child += heap[child + 1].stamp < heap[child].stamp;
        if (heap[child].stamp >= first.stamp) {
            break;
        }
        heap[at] = heap[child];
    }
    heap[at] = first;
}

/* Takes the change record with the lowest commit timestamp off its partition's queue, and returns
 * its location.  Its bytes stay in the buffer. */
static struct place take_first(struct merge *merge)
{
    uint32_t partition = merge->heap[0].partition;
    struct queue *queue = &merge->queues[partition];
    ASSERT(queue->head < queue->tail);
    struct place place = { queue->head, partition };
    queue->head += change_size(record_at(queue, queue->head));
    /* are_records has checked that only complete records lie before the tail. */
    ASSERT(queue->head <= queue->tail);
    if (queue->head < queue->tail) {
        const char *next = record_at(queue, queue->head);
        prefetch(next, 3 * (size_t)CACHE_LINE_BYTES);
        heap_replace_top(merge, (struct first){ change_stamp(next), partition });
    } else {
        heap_replace_top(merge, merge->heap[--merge->heap_count]);
    }
    return place;
}

/* ── parts ───────────────────────────────────────────────────────────────────────────────────── */

static struct part **parts_of(struct merge *merge, struct txn_id id)
{
    return &merge->parts[(id.process + id.number) % BUCKETS];
}

static void place_add(struct merge *merge, struct place place)
{
    ARRAY_RESERVE(merge->places, merge->places_count, merge->places_capacity, 16);
    merge->places[merge->places_count++] = place;
}

static void parts_remove(struct merge *merge, struct txn_id id, bool is_decided_now)
{
    for (struct part **link = parts_of(merge, id); *link != NULL;) {
        struct part *part = *link;
        if (!txn_id_equal(part->id, id)) {
            link = &part->next;
            continue;
        }
        if (is_decided_now) {
            place_add(merge, part->place);
        }
        *link = part->next;
        merge->bytes -= sizeof(*part);
        mem_free(part);
    }
}

/* ── taking records ──────────────────────────────────────────────────────────────────────────── */

struct merge_input merge_input(const struct merge *merge, uint32_t partition)
{
    const struct queue *queue = &merge->queues[partition];
    return (struct merge_input){
        .after = queue->marks.through,
        .cut = queue->dropped + queue->bytes.size - queue->tail,
        .settled = queue->marks.settled,
        .waiting_bytes = queue->tail - queue->head,
    };
}

void merge_drop_cut(struct merge *merge, uint32_t partition)
{
    struct queue *queue = &merge->queues[partition];
    queue->bytes.size = queue->tail - queue->dropped;
}

static void queue_append(struct merge *merge, struct queue *queue, struct slice bytes)
{
    ASSERT(queue->dropped <= queue->head);
    ASSERT(queue->tail <= queue->dropped + queue->bytes.size);
    ASSERT(queue->bytes.capacity <= merge->bytes);
    size_t used = queue->head - queue->dropped;
    merge->bytes -= queue->bytes.capacity;
    if (used > 0 && used >= queue->bytes.size - used) {
        struct buffer rest = { 0 };
        (void)buffer_reserve(&rest, queue->bytes.size - used + bytes.size + 1);
        buffer_append(&rest, queue->bytes.data + used, queue->bytes.size - used);
        buffer_free(&queue->bytes);
        queue->bytes = rest;
        queue->dropped = queue->head;
    }
    buffer_append_slice(&queue->bytes, bytes);
    merge->bytes += queue->bytes.capacity;
}

/* Returns true if the bytes after the queue's tail are complete change records in the order of
 * their commit timestamps, with none above `through`. */
static bool are_records(const struct queue *queue, uint64_t through)
{
    uint64_t end = queue->dropped + queue->bytes.size;
    uint64_t least = queue->marks.through + 1;
    for (uint64_t at = queue->tail; at < end; at += change_size(record_at(queue, at))) {
        const char *head = record_at(queue, at);
        if (end - at < CHANGE_HEAD_BYTES || end - at < change_size(head) ||
            !change_is_sound(head) || change_stamp(head) < least || change_stamp(head) > through) {
            return false;
        }
        least = change_stamp(head);
    }
    return true;
}

bool merge_add(struct merge *merge, uint32_t partition, struct slice bytes,
               const struct change_marks *marks)
{
    struct queue *queue = &merge->queues[partition];
    queue_append(merge, queue, bytes);
    if (marks == NULL) {
        return true;
    }
    if (marks->through >= STAMP_LIMIT || marks->settled > marks->through ||
        !are_records(queue, marks->through)) {
        merge_drop_cut(merge, partition);
        return false;
    }
    while (queue->tail < queue->dropped + queue->bytes.size) {
        struct change_record record = change_read(record_at(queue, queue->tail));
        if (queue->head == queue->tail) {
            heap_push(merge, (struct first){ record.stamp, partition });
        }
        if ((record.flags & RECORD_PART) != 0) {
            struct part **chain = parts_of(merge, record.id);
            struct part *part = mem_alloc(sizeof(*part));
            *part = (struct part){ record.id, { queue->tail, partition }, *chain };
            *chain = part;
            merge->bytes += sizeof(*part);
        }
        merge->highest = stamp_later(merge->highest, record.stamp);
        queue->tail += change_size(record_at(queue, queue->tail));
    }
    queue->marks.through = stamp_later(queue->marks.through, marks->through);
    queue->marks.settled = stamp_later(queue->marks.settled, marks->settled);
    /* This ensures that no change record can still arrive with a commit timestamp that the merge
     * has already passed. */
    ASSERT(queue->marks.settled <= queue->marks.through);
    merge->has_horizon = false;
    return true;
}

uint64_t merge_horizon(struct merge *merge)
{
    if (UNLIKELY(!merge->has_horizon)) {
        merge->has_horizon = true;
        merge->horizon = UINT64_MAX;
        for (uint32_t i = 0; i < merge->count; i++) {
            uint64_t settled = merge->queues[i].marks.settled;
            merge->horizon = settled < merge->horizon ? settled : merge->horizon;
        }
    }
    return merge->horizon;
}

/* ── making commits ──────────────────────────────────────────────────────────────────────────── */

static struct change_record record_of(const struct merge *merge, struct place place)
{
    /* The record must still be in the buffer: an undecided transaction's record is removed from
     * merge->parts before its queue drops its bytes. */
    ASSERT(place.offset >= merge->queues[place.partition].dropped);
    return change_read(record_at(&merge->queues[place.partition], place.offset));
}

static int place_compare(const void *left, const void *right)
{
    const struct place *one = left;
    const struct place *other = right;
    if (one->partition != other->partition) {
        return one->partition < other->partition ? -1 : 1;
    }
    return (one->offset > other->offset) - (one->offset < other->offset);
}

static void put_select(struct buffer *out, uint32_t database)
{
    char digits[TEXT_I64_BYTES_MAX];
    int size = (int)text_from_u64(database, digits);
    buffer_printf(out, "*2\r\n$6\r\nSELECT\r\n$%d\r\n%.*s\r\n", size, size, digits);
}

/* Writes the FLUSHALL or FLUSHDB commands that the commit's records call for, and returns the
 * number of commands written.  `flags` are those of all the records together. */
static uint32_t put_flushes(struct merge *merge, uint32_t flags)
{
    struct buffer *out = &merge->commands;
    if ((flags & RECORD_FLUSHES_ALL) != 0) {
        buffer_append_text(out, "*1\r\n$8\r\nFLUSHALL\r\n");
        return 1;
    }
    if (LIKELY((flags & (RECORD_FLUSHED | RECORD_FLUSHES_HIGH)) == 0)) {
        return 0;
    }
    struct database_set flushed = { 0 };
    for (size_t i = 0; i < merge->places_count; i++) {
        struct change_record record = record_of(merge, merge->places[i]);
        change_read_flushes(&record, &flushed);
    }
    uint32_t count = 0;
    uint32_t selected = 0;
    for (uint32_t database = 0; database_set_next(&flushed, &database); database++) {
        if (database != 0) {
            put_select(out, database);
        }
        buffer_append_text(out, "*1\r\n$7\r\nFLUSHDB\r\n");
        count += database != 0 ? 2 : 1;
        selected = database;
    }
    if (selected != 0) {
        put_select(out, 0);
        count++;
    }
    return count;
}

/* Collects in merge->places the locations of all change records with the lowest commit timestamp,
 * and returns their commit's wall-clock time. */
static uint64_t gather(struct merge *merge)
{
    uint64_t stamp = merge->heap[0].stamp;
    uint64_t time_ms = 0;
    merge->places_count = 0;
    while (merge->heap_count > 0 && merge->heap[0].stamp == stamp) {
        struct place place = take_first(merge);
        struct change_record record = record_of(merge, place);
        bool is_part = (record.flags & RECORD_PART) != 0;
        if (!is_part) {
            place_add(merge, place);
            time_ms = record.time_ms > time_ms ? record.time_ms : time_ms;
        }
        if (change_has_id(record.flags)) {
            parts_remove(merge, record.id, /* is_decided_now= */ !is_part);
        }
    }
    if (merge->places_count > 1) {
        qsort(merge->places, merge->places_count, sizeof(struct place), place_compare);
    }
    return time_ms;
}

bool merge_next(struct merge *merge, uint64_t last, struct commit *out)
{
    if (UNLIKELY(merge->commands.capacity > KEPT_BYTES)) {
        buffer_free(&merge->commands);
    }
    last = merge_horizon(merge) < last ? merge->horizon : last;
    while (merge->heap_count > 0 && merge->heap[0].stamp <= last) {
        out->position.stamp = merge->heap[0].stamp;
        out->time_ms = gather(merge);
        uint32_t flags = 0;
        size_t size = 0;
        for (size_t i = 0; i < merge->places_count; i++) {
            struct change_record record = record_of(merge, merge->places[i]);
            flags |= record.flags;
            size += record.commands.size;
        }
        merge->commands.size = 0;
        out->count = put_flushes(merge, flags);
        if (UNLIKELY(size > KEPT_BYTES)) {
            /* A large commit gets a buffer of the exact size, because growth by doubling could
             * exceed the cursors' memory limit. */
            merge->commands.capacity = merge->commands.size + size;
            merge->commands.data = mem_realloc(merge->commands.data, merge->commands.capacity);
        }
        for (size_t i = 0; i < merge->places_count; i++) {
            struct change_record record = record_of(merge, merge->places[i]);
            buffer_append_slice(&merge->commands, record.commands);
            out->count += record.count;
        }
        out->commands = buffer_slice(&merge->commands);
        if (out->count > 0) {
            return true;
        }
    }
    return false;
}

/* ── creating and freeing ────────────────────────────────────────────────────────────────────── */

struct merge *merge_new(uint32_t partitions, uint64_t after)
{
    struct merge *merge = mem_zalloc(sizeof(*merge) + partitions * sizeof(struct queue));
    merge->count = partitions;
    merge->heap = mem_zalloc((partitions + 1) * sizeof(struct first));
    for (uint32_t i = 0; i < partitions; i++) {
        merge->queues[i].marks.through = after;
    }
    return merge;
}

void merge_free(struct merge *merge)
{
    if (merge == NULL) {
        return;
    }
    for (uint32_t i = 0; i < BUCKETS; i++) {
        for (struct part *part = merge->parts[i], *next = NULL; part != NULL; part = next) {
            next = part->next;
            mem_free(part);
        }
    }
    for (uint32_t i = 0; i < merge->count; i++) {
        buffer_free(&merge->queues[i].bytes);
    }
    buffer_free(&merge->commands);
    mem_free(merge->places);
    mem_free(merge->heap);
    mem_free(merge);
}

uint64_t merge_highest(const struct merge *merge)
{
    return merge->highest;
}

uint64_t merge_bytes(const struct merge *merge)
{
    return merge->bytes + merge->commands.capacity;
}
