/*
 * move_wait.h — what holds up the moves of partitions, in words, as any member can see it.
 *
 * Read next: rebalance.h, regrouping.h.
 */
#pragma once

#include <stddef.h>

struct cluster;

/* Names one cause, and prefers those that need an operator.  "": nothing waits. */
void move_wait_write(struct cluster *cluster, char *out, size_t size);
