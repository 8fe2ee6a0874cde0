/*
 * io_chaos.h — fault injection: an I/O backend that wraps another one and applies a plan of network
 * and disk faults (chaos/faults.h).
 *
 * Only a node that was started with `chaos yes` uses this backend.  Each operation is passed to the
 * inner backend, real or simulated, unless the plan says otherwise.
 *
 * Connections.  Client connections are never affected.  io_toward names the node at the other end
 * of a connection, and from then on:
 * - Delayed bytes are queued here in order, and so are all later bytes.  Packet loss only slows a
 *   connection down: no byte is missing or changed.  Closing the connection sends the queue at
 *   once.
 * - During a network partition, outgoing bytes are queued, nothing is received, and no new
 *   connection is established.  No error is reported: as with a pulled cable, only a timeout ends
 *   the connection.  If the partition heals first, all queued bytes arrive.
 * At most FAULT_HELD_BYTES_MAX are queued.  Beyond that a send is short, as with a slow receiver.
 *
 * UDP packets are dropped, or delayed and thereby possibly reordered.
 *
 * Disk.  Submitted operations complete late, or fail.  Synchronous operations (io_file_run) can
 * fail too, but are never delayed, since that would block the event loop.
 *
 * Read next: io_chaos.c, ../chaos/faults.h.
 */
#pragma once

#include "io/io.h"

struct faults;

/* Wraps `inner` in a fault-injecting backend and takes ownership of it: io_free frees both. */
struct io *io_chaos_new(struct io *inner);
/* Returns the backend's fault plan, which may be changed at any time.  Returns NULL if `io` does
 * not inject faults. */
struct faults *io_faults(struct io *io);
/* Returns true if a fault is being injected. */
bool io_has_faults(struct io *io);

/* Tells fault injection which node is at the other end of a connection, or receives a UDP socket's
 * next packet.  `owner` is the connection's owner, or NULL for UDP.  Returns false if an injected
 * partition cuts that node off; the caller must then ignore what the connection has received. */
bool io_toward(struct io *io, struct io_socket *socket, void *owner, uint64_t node);
/* Returns false if a packet from `node` has to be dropped because of an injected network
 * partition. */
bool io_hears(struct io *io, uint64_t node);
