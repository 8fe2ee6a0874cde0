/*
 * node_clock.h — tells the log and the connections what has become of the node's wall clock.
 *
 * Read next: partition/shard_time.c.
 */
#pragma once

struct node;

/* Is called with each housekeeping. */
void node_clock_tick(struct node *node);
