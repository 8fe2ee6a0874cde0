/*
 * io_spawn.h — starts a thread that leaves signals to the main thread, except those of a crash.
 *
 * If a thread faults while that signal is blocked, the kernel ends the process without a handler,
 * and so without a word in the log.
 */
#pragma once

#include <pthread.h>
#include <signal.h>

extern const int io_fatal_signals[5];

/* Returns 0, or the positive errno of pthread_create. */
int io_spawn(pthread_t *thread, void *(*run)(void *argument), void *argument);
