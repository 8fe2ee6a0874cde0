/*
 * neighbours.h — whom a member of a large cluster watches, and passes news on to.
 *
 * The list of members is a ring.  Neighbours are 1, 2, 4, 8 ... places apart, so a member has about
 * 2 log2(n) of them, and news reaches everybody in about log2(n) / 2 steps.  Where the next member
 * is gone, the one behind it is a neighbour too, and so on: the living stay connected, and every
 * death has a witness.  Two members that agree on who is gone are each other's neighbours.
 *
 * Pure.  Read next: control/health/reports.h.
 */
#pragma once

#include "base/node_set.h"

/* All by place in a list of `count`. */
struct node_set neighbours_of(uint32_t self, uint32_t count, const struct node_set *gone);
