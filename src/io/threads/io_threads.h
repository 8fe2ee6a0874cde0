/*
 * io_threads.h — another io whose clients' connections are served by other threads.
 *
 * Those threads receive, decrypt, encrypt and send; the loop's thread only copies bytes.  It still
 * accepts connections and makes their handshakes, and keeps links between nodes for itself.  A
 * connection moves to a thread when it has sent something in a turn that was busy, and stays there.
 * A thread starts with its first connection, and sleeps when it has nothing to do.
 *
 *   epoll [+ TLS] ──> io_threads [──> io_chaos] ──> the loop
 *                        │  mail, once a turn (io_mail.h)
 *   epoll [+ TLS] ──> a thread (io_helper.h)
 *
 * What is bounded.  One receive of a connection is under way at a time: its thread reads on when
 * the loop has taken that.  io_send takes IO_THREAD_WINDOW_BYTES of a connection that the kernel
 * does not have yet; they leave with the next io_wait.
 *
 * Read next: io_threads.c, io_helper.h.
 */
#pragma once

#include "io/io.h"

struct log;

/* So many threads, the loop's included, suit a process with so many processors. */
uint32_t io_threads_suited(uint32_t processors);

/* Takes the real machine over, with or without TLS: io_free frees both.  `others`: threads beside
 * the loop's, at least 1.  `is_eager`: every turn counts as busy.  `log` is borrowed, or NULL. */
struct io *io_threads_new(struct io *inner, uint32_t others, bool is_eager, struct log *log);

struct io_threads_stats {
    uint32_t threads;     /* that have started */
    uint32_t connections; /* that they serve */
};
/* Of this io, or one that it stands in front of; zeros when none has threads. */
struct io_threads_stats io_threads_stats(struct io *io);
