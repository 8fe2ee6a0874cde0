/*
 * io_chaos.h — a machine on which things go wrong on purpose: another io with a plan of faults
 * (chaos/faults.h) in front of it.
 *
 * Only a node that was started with `chaos yes` has one; without it nothing of this runs.  It is a
 * backend like any other: each operation goes on to the real one, or to the simulated one, unless
 * the plan says otherwise.
 *
 * Connections.  Those of clients are never touched.  io_toward says which node is at the other end
 * of one; from then on
 *   - bytes that are late wait here, in order, and so do all behind them.  A connection on which
 *     something was lost is a slow one: none of its bytes is missing, or changed.  When it is
 *     closed they are sent at once;
 *   - while nothing may pass, bytes wait, nothing is received, and a new connection is not
 *     established.  No error tells anybody: what ends the connection is that it is silent for too
 *     long, as with a cable that was pulled.  When the partition ends before that, all that waited
 *     arrives.
 * FAULT_HELD_BYTES_MAX wait at the most; then a send is short, as when the other side is slow.
 *
 * Packets are lost, or late and then perhaps out of order.
 *
 * Disk.  Operations that were submitted end late, or fail.  What the loop's own thread does at once
 * (io_file_run) fails too, but is never late: the loop would stand still.
 *
 * Read next: io_chaos.c, ../chaos/faults.h.
 */
#pragma once

#include "io/io.h"

struct faults;

/* Takes the io over: io_free frees both. */
struct io *io_chaos_new(struct io *inner);
/* The plan that it obeys, which may be changed at any time; NULL: this io is not one of these. */
struct faults *io_faults(struct io *io);

/* The node at the other end of a connection, or to which the next packet of a UDP socket goes.
 * `owner`: the connection's; NULL: a UDP socket.  False: no connection with that node can have been
 * established: what has come over it has not. */
bool io_toward(struct io *io, struct io_socket *socket, void *owner, uint64_t node);
/* Whether a packet of that node arrives; false: it is lost. */
bool io_hears(struct io *io, uint64_t node);
