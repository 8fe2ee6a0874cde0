/*
 * io_lanes.h — threads beside the loop, for the start of a node only.
 *
 * Storage belongs to one thread.  While a node loads its data nobody asks for it yet, and what
 * belongs to one partition has nothing to do with what belongs to another: so each lane has its
 * partitions, and a thread that runs the lane's jobs one after another, in the order in which they
 * were put.  Who puts jobs, and who takes over what they have made, is one other thread.
 *
 * Memory that these threads take comes from where the starting thread's does (mem.h): what they
 * leave behind is used again by the loop.
 */
#pragma once

#include "base/compiler.h"

#include <stdint.h>

/* ── one thread ──────────────────────────────────────────────────────────────────────────────── */

struct io_thread;
/* Signals are not its business.  NULL: the machine gives no thread. */
struct io_thread *io_thread_begin(void (*run)(void *argument), void *argument);
/* Waits until `run` has returned. */
void io_thread_end(struct io_thread *thread);

/* ── lanes ───────────────────────────────────────────────────────────────────────────────────── */

enum { IO_LANE_JOBS = 4 }; /* wait in a lane at most */

struct io_lanes;
/* NULL: the machine does not give so many threads. */
struct io_lanes *io_lanes_new(uint32_t count, void (*run)(void *context, uint32_t lane, void *job),
                              void *context);
/* Waits while the lane is full.  When it returns, all jobs of the lane have ended but the last
 * IO_LANE_JOBS + 1. */
void io_lanes_put(struct io_lanes *lanes, uint32_t at, void *job);
/* Waits until every job has ended.  What they have written can be read then. */
void io_lanes_drain(struct io_lanes *lanes);
/* Drains first.  NULL is allowed. */
void io_lanes_free(struct io_lanes *lanes);
