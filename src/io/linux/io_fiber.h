/*
 * io_fiber.h — a call on a stack of its own, which can pause in its middle.
 *
 * It runs in the thread of its caller, and only inside io_fiber_call and io_fiber_resume.  So it
 * needs no locks, and a simulation stays deterministic.
 *
 * Read next: request/exec/txn/coordinator/run/runs.c.
 */
#pragma once

struct io_fiber;

/* NULL: the machine has no addresses for its stack. */
struct io_fiber *io_fiber_new(void);
/* Not while a call is paused.  NULL is allowed. */
void io_fiber_free(struct io_fiber *fiber);

/* Both return when the call has ended or paused. */
void io_fiber_call(struct io_fiber *fiber, void (*call)(void *context), void *context);
void io_fiber_resume(struct io_fiber *fiber);
/* From within the call; returns when it is resumed. */
void io_fiber_pause(struct io_fiber *fiber);
