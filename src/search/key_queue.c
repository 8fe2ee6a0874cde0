/*
 * key_queue.c — see key_queue.h.
 */
#include "search/key_queue.h"

#include "base/mem.h"

/* The hash table stops growing at BUCKETS_MAX, since a larger rehash would stall the event loop.
 * Backpressure keeps queues far shorter. */
enum { BUCKETS_MIN = 16, BUCKETS_MAX = 1 << 18, GROWTH = 4 };

static struct mark **bucket_of(const struct marks *marks, uint64_t hash)
{
    return &marks->buckets[hash & (marks->bucket_count - 1)];
}

static void buckets_free(struct marks *marks)
{
    marks->bytes -= marks->bucket_count * sizeof(struct mark *);
    mem_free(marks->buckets);
    marks->buckets = NULL;
    marks->bucket_count = 0;
}

static void bucket_add(struct marks *marks, struct mark *mark)
{
    struct mark **bucket = bucket_of(marks, mark->hash);
    mark->next_in_bucket = *bucket;
    *bucket = mark;
}

static void grow(struct marks *marks)
{
    uint32_t count = marks->bucket_count == 0 ? BUCKETS_MIN : GROWTH * marks->bucket_count;
    buckets_free(marks);
    marks->buckets = mem_zalloc(count * sizeof(struct mark *));
    marks->bucket_count = count;
    marks->bytes += count * sizeof(struct mark *);
    for (struct mark *mark = marks->first; mark != NULL; mark = mark->next) {
        bucket_add(marks, mark);
    }
}

bool key_queue_add(struct marks *marks, struct slice key, uint64_t hash, uint32_t partition)
{
    if (marks->count >= marks->bucket_count && marks->bucket_count < BUCKETS_MAX) {
        grow(marks);
    }
    for (const struct mark *at = *bucket_of(marks, hash); at != NULL; at = at->next_in_bucket) {
        if (at->hash == hash && slice_equal(queued_key_name(at), key)) {
            return false;
        }
    }
    struct mark *mark = queued_key_new(key, hash, partition);
    bucket_add(marks, mark);
    *(marks->first != NULL ? &marks->last->next : &marks->first) = mark;
    marks->last = mark;
    marks->count++;
    marks->bytes += sizeof(*mark) + key.size;
    return true;
}

struct mark *queued_key_new(struct slice key, uint64_t hash, uint32_t partition)
{
    struct mark *mark = mem_alloc(sizeof(*mark) + key.size);
    *mark =
        (struct mark){ .hash = hash, .partition = (uint16_t)partition, .size = (uint32_t)key.size };
    slice_copy(mark->key, key);
    return mark;
}

struct mark *key_queue_take(struct marks *marks)
{
    struct mark *mark = marks->first;
    if (mark == NULL) {
        return NULL;
    }
    struct mark **link = bucket_of(marks, mark->hash);
    while (*link != mark) {
        link = &(*link)->next_in_bucket;
    }
    *link = mark->next_in_bucket;
    marks->first = mark->next;
    marks->count--;
    marks->bytes -= sizeof(*mark) + mark->size;
    if (marks->count == 0 && marks->bucket_count > BUCKETS_MIN) {
        buckets_free(marks);
    }
    return mark;
}

bool key_queue_free_some(struct marks *marks, uint32_t count)
{
    for (; count > 0 && marks->count > 0; count--) {
        mem_free(key_queue_take(marks));
    }
    if (marks->count == 0) {
        buckets_free(marks);
    }
    return marks->count == 0;
}
