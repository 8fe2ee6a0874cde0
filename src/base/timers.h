/*
 * timers.h — many deadlines, of which the earliest is at hand: a binary heap.
 *
 * A timer lies inside what it belongs to.  Zeroed, a timer is not set, and the heap is empty.
 */
#pragma once

#include <stdint.h>

struct timer {
    uint64_t at_ms;
    uint32_t place; /* in the heap, from 1; 0: it is not set */
};

struct timers {
    struct timer **heap; /* owned array; [1, count] */
    uint32_t count, capacity;
};

void timers_deinit(struct timers *timers);
/* Also one that is set already. */
void timers_set(struct timers *timers, struct timer *timer, uint64_t at_ms);
/* Nothing happens to one that is not set. */
void timers_cancel(struct timers *timers, struct timer *timer);
/* The earliest one whose time has come, which is not set any more; NULL: none. */
struct timer *timers_take_due(struct timers *timers, uint64_t now_ms);

/* UINT64_MAX: none is set. */
static inline uint64_t timers_deadline_ms(const struct timers *timers)
{
    return timers->count == 0 ? UINT64_MAX : timers->heap[1]->at_ms;
}
