/*
 * relay_queue.h — items that wait for a link, or for their turn.
 *
 * Short items are copied.  Of a long one only the head is: its bytes stay in their block, which all
 * queues and subscribers share.  A queue is read either as items or as the stream of their bytes.
 */
#pragma once

#include "pubsub/relay_wire.h"

/* Zeroed: empty. */
struct relay_queue {
    struct buffer bytes;
    size_t taken;                    /* of `bytes` */
    struct relay_long *first, *last; /* owned */
    size_t long_bytes;               /* of those, not yet taken */
};

void relay_queue_add(struct relay_queue *queue, const struct relay_item *item);
void relay_queue_free(struct relay_queue *queue);

static inline size_t relay_queue_size(const struct relay_queue *queue)
{
    return queue->bytes.size - queue->taken + queue->long_bytes;
}
bool relay_queue_is_overfull(const struct relay_queue *queue);

/* The first item, which is valid until the queue changes.  Returns its size; 0: there is none. */
size_t relay_queue_item(const struct relay_queue *queue, struct relay_item *out);
/* The first bytes of a queue that is not empty.  Their seals are checked (base/seal.h). */
struct slice relay_queue_bytes(const struct relay_queue *queue, size_t most);
/* Removes as many bytes as one of these two has returned. */
void relay_queue_drop(struct relay_queue *queue, size_t size);
