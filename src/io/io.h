/*
 * io.h — the machine, as about twenty operations.  The only system calls and the only clock.
 *
 * Everything above this line asks for I/O through a `struct io *` and learns what happened from
 * events it pulls: io_wait sleeps until something happened or the deadline came, io_next hands out
 * what happened, one event at a time.  There are no callbacks.  Backends: io_epoll (the real
 * machine; file writes and syncs run on worker threads, so that no disk can stall the loop) and
 * io_sim (virtual time, a network and a disk that forgets, tears and corrupts what was not synced;
 * tests only).
 *
 * One io belongs to one thread.  Others may call io_wake (as signal handlers may), io_file_run and
 * the clocks.  Errors are negative errno values everywhere.
 *
 * Read next: io_epoll.c, tests/machine/io_sim.h.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

struct io;
struct io_socket; /* a listener, a connection or a UDP socket; owned by the io, valid until io_close
                   */
struct io_file_op;

/* ── time and randomness ─────────────────────────────────────────────────────────────────────── */

/* Monotonic, counts suspended time (CLOCK_BOOTTIME), nanoseconds.  Read afresh at each call. */
uint64_t io_clock_ns(struct io *io);
/* Wall clock, milliseconds and microseconds since 1970. */
uint64_t io_wall_ms(struct io *io);
uint64_t io_wall_us(struct io *io);
/* Unpredictable bits (getrandom; the seed's stream in the simulator). */
uint64_t io_random(struct io *io);
/* Names the time since the machine was switched on: another text after every power loss, the same
 * one after a crash of the process.  NUL-terminated; empty when the machine does not say. */
enum { IO_MACHINE_BOOT_BYTES = 40 };
void io_machine_boot(struct io *io, char out[IO_MACHINE_BOOT_BYTES]);
/* The machine is not known to be physical: it may be paused, and its clocks with it. */
bool io_is_virtual(struct io *io);

/* Returns how many processors this process could use at the first call.  0: there are no threads at
 * all, as in the simulator. */
uint32_t io_processors(struct io *io);
/* What the process's cgroup allows, a container's or a service's.  0: all that the machine has. */
struct io_quota {
    uint64_t memory_bytes;
    uint64_t millicores; /* thousandths of a processor's time */
    /* The machine's physical memory, or 0 if it has no end, as in the simulator. */
    uint64_t machine_bytes;
};
/* Read afresh at each call, from some files. */
struct io_quota io_quota(struct io *io);

/* Tells the service manager that started the process how it is: "READY=1", "STATUS=loading" (as
 * sd_notify).  1: told; 0: nobody wants to know; < 0: it could not be told. */
int io_notify(struct io *io, const char *state);

/* ── events ──────────────────────────────────────────────────────────────────────────────────── */

enum io_event_kind {
    IO_EVENT_ACCEPT,   /* a listener has a new connection: `socket`, or result < 0 (EMFILE ...) */
    IO_EVENT_CONNECT,  /* an io_connect ended: 0, and receiving has begun; or < 0, then io_close it
                        */
    IO_EVENT_RECV,     /* result > 0: `data` holds result bytes.  0: the peer closed its side; < 0:
                          error; both come once, and sending may still work after 0.  At most one of
                          a socket between two io_waits */
    IO_EVENT_DATAGRAM, /* one packet: `data` holds result bytes, 0 or more */
    IO_EVENT_SEND_READY, /* there is room again after a short io_send */
    IO_EVENT_FILE,       /* the submitted `file_op` ended; its `result` is set */
    IO_EVENT_WAKE,       /* somebody called io_wake */
};

struct io_event {
    enum io_event_kind kind;
    int64_t result;
    void *owner;              /* what was given to io_listen, io_connect, io_socket_own or the op */
    struct io_socket *socket; /* ACCEPT: the new connection.  Else the socket the event is about */
    const char *data;         /* RECV, DATAGRAM: borrowed until the next io_next or io_wait */
    struct io_file_op *file_op;
};

/* Sleeps until an event is ready or io_clock_ns() reaches deadline_ns (0: only look). */
void io_wait(struct io *io, uint64_t deadline_ns);
/* The next event; false when there is none left before the next io_wait. */
bool io_next(struct io *io, struct io_event *out_event);
/* Asks one listener for an IO_EVENT_ACCEPT, or one connection for an IO_EVENT_RECV, at once and
 * apart from io_wait and io_next: what those have lent stays valid.  The data lies in `room`.
 * False: there is none, or the backend cannot tell. */
struct buffer;
bool io_poll(struct io *io, struct io_socket *socket, struct buffer *room,
             struct io_event *out_event);
/* Makes io_wait return.  Safe from any thread and from a signal handler. */
void io_wake(struct io *io);

/* ── sockets ─────────────────────────────────────────────────────────────────────────────────── */

/* Listens on an IPv4 or IPv6 address, or on that of a name (for which the first call waits); port
 * 0: the kernel chooses.  *out_socket is written on success; events carry `owner`. */
[[nodiscard]] int io_listen(struct io *io, const char *host, uint16_t port, void *owner,
                            struct io_socket **out_socket);
struct io_unix_options {
    const char *path;
    /* The file gets the group with this name or number.  With "" it keeps the process's. */
    const char *group;
    /* The file gets these permissions.  With 0 the umask decides. */
    uint32_t mode;
};
/* Listens on a Unix socket, whose file io_close removes.  It replaces a stale socket, but fails
 * with -EADDRINUSE if the socket answers, and with -ENOTSOCK if the file is of another kind.
 * -ESRCH means that there is no such group. */
[[nodiscard]] int io_listen_unix(struct io *io, const struct io_unix_options *options, void *owner,
                                 struct io_socket **out_socket);
/* Begins to connect to an address or a name; IO_EVENT_CONNECT follows.  -EAGAIN: the name is being
 * looked up, try again in a moment; -ENXIO: nobody knows it. */
[[nodiscard]] int io_connect(struct io *io, const char *host, uint16_t port, void *owner,
                             struct io_socket **out_socket);
/* Sets the owner of an accepted socket and begins to receive from it.  Every accepted socket is
 * given an owner or closed before the next io_wait. */
void io_socket_own(struct io *io, struct io_socket *socket, void *owner);
/* Stops and restarts IO_EVENT_RECV (backpressure).  While paused nothing is read. */
void io_recv_pause(struct io *io, struct io_socket *socket);
void io_recv_resume(struct io *io, struct io_socket *socket);
/* Sends what fits, in order; returns the bytes taken (0 when there is no room) or < 0.  After a
 * short send IO_EVENT_SEND_READY follows once.  The data is borrowed for the call only. */
[[nodiscard]] int64_t io_send(struct io *io, struct io_socket *socket, struct slice data);
/* True when the kernel has all that io_send took, so that closing loses none of it.  Else
 * IO_EVENT_SEND_READY follows once. */
bool io_socket_is_drained(struct io *io, struct io_socket *socket);
/* Of what io_send took: the end that the other side's kernel has not acknowledged. */
struct io_unacked {
    size_t bytes;     /* at least as many as it has in the kernel, or on the way there */
    size_t lag_bytes; /* so many more may be of no use yet, unless all is sent and acknowledged */
    bool is_broken;   /* they never will be acknowledged */
    bool is_overdue;  /* the other side leaves repetitions or probes unanswered */
    /* The other side has ended its stream, though input before that end may be unread. */
    bool is_ended;
};
#define IO_UNACKED_ANY (SIZE_MAX / 4) /* as `bytes`: nothing can be said */
struct io_unacked io_socket_unacked(struct io *io, struct io_socket *socket);
/* Of a socket that is drained: the other side reads to an end, and may still send. */
void io_socket_shut_down(struct io *io, struct io_socket *socket);
/* Closes at once.  No event about this socket is handed out afterwards. */
void io_close(struct io *io, struct io_socket *socket);
/* Writes "ip:port" of the local or the remote end (NUL-terminated, cut to size).  Both ends of
 * a Unix socket are "path:0". */
void io_socket_name(struct io *io, struct io_socket *socket, bool remote, char *out, size_t size);
/* Local port (what the kernel chose for port 0), or 0. */
uint16_t io_socket_port(struct io *io, struct io_socket *socket);
/* The OS descriptor, or a number that stands for it. */
int io_socket_descriptor(struct io *io, struct io_socket *socket);
/* For at least so long no data has arrived, whether it was read or not; 0 when that is unknown. */
uint32_t io_socket_silent_ms(struct io *io, struct io_socket *socket);
/* Connections that begin from now on are probed when they have been idle for so long; 0: never. */
void io_keepalive_set(struct io *io, uint32_t idle_s);
/* How many of the connections wanted the machine's limit of open files allows, after raising that
 * as far as it goes.  0: not even one, beside what the node itself has open. */
uint32_t io_connections_limit(struct io *io, uint32_t wanted);
enum { IO_DESCRIPTORS_RESERVED = 64 }; /* for files, listeners, peers: not for clients */

/* Who is expected at the other end.  It decides about TLS where there is any (tls/io_tls.h). */
enum io_role {
    IO_ROLE_NONE,
    IO_ROLE_CLIENT,
    IO_ROLE_CLIENT_TLS,
    IO_ROLE_CLIENT_UNIX,
    IO_ROLE_MONITOR,
    IO_ROLE_NODE,
    IO_ROLES,
};
/* Of a listener, or right after io_connect. */
void io_socket_role(struct io *io, struct io_socket *socket, enum io_role role);

struct io_security {
    bool is_encrypted;
    bool has_name;       /* the common name of its certificate was appended to `out_name` */
    const char *failure; /* what an error -EPROTO meant, valid until io_close; NULL: none */
};
/* `out_name` may be NULL. */
struct io_security io_socket_security(struct io *io, struct io_socket *socket,
                                      struct buffer *out_name);

/* ── datagrams ───────────────────────────────────────────────────────────────────────────────── */

/* A UDP socket on an address, or a name as with io_listen: sends, and receives until io_close.
 * Packets may be lost, repeated and reordered; each is whole. */
[[nodiscard]] int io_datagram_open(struct io *io, const char *host, uint16_t port, void *owner,
                                   struct io_socket **out_socket);
/* Sends one packet to a numeric address: 0 when it is on its way, which promises nothing; < 0: it
 * is not, and will not be sent later.  The data is borrowed for the call only. */
[[nodiscard]] int io_datagram_send(struct io *io, struct io_socket *socket, const char *host,
                                   uint16_t port, struct slice data);
/* Writes "ip:port" of whoever sent the packet that the socket handed out last (NUL-terminated, cut
 * to size). */
void io_datagram_from(struct io *io, struct io_socket *socket, char *out, size_t size);

/* ── files ───────────────────────────────────────────────────────────────────────────────────── */

enum io_file_kind {
    IO_FILE_OPEN,  /* path, flags -> result: file number */
    IO_FILE_CLOSE, /* file */
    IO_FILE_READ,  /* file, data, size, offset -> result: bytes read, short only at the end */
    IO_FILE_WRITE, /* file, data, size, offset -> result: 0 when all of it was written;
                      with IO_FILE_THEN_SYNC also fdatasync */
    IO_FILE_SYNC,  /* fdatasync(file) */
    IO_FILE_SIZE,  /* file -> result: bytes */
    IO_FILE_BIRTH, /* file -> result: when it was made, as a number that no copy of it has; 0: the
                      file system does not say */
    IO_FILE_TRUNCATE, /* file, offset: the new size */
    IO_FILE_ZERO,     /* file, offset, size: allocates blocks that read as zeros, by writing
                         them unless it has IO_FILE_RESERVE, and syncs */
    IO_FILE_RENAME,   /* path -> path_to, atomically replacing it.  Durable only after SYNC_DIR */
    IO_FILE_UNLINK,   /* path */
    IO_FILE_MKDIR,    /* path; an existing directory is success */
    IO_FILE_SYNC_DIR, /* path of the directory */
    IO_FILE_LIST, /* path -> `list` becomes the names, sorted, each NUL-terminated; result: count */
    IO_FILE_LOCK, /* file: exclusive advisory lock, not waiting; -EWOULDBLOCK when held elsewhere */
    IO_FILE_FREE_SPACE, /* path -> result: bytes a normal user may still write there */
    /* path, file: the directory, held open, or -1; data, size: an array of struct io_inspected ->
     * result: enum io_place (io_inspection.h) */
    IO_FILE_INSPECT,
    IO_MEMORY_RELEASE, /* gives memory that the process does not use back to the machine: no file,
                           but as slow as one */
    IO_CALL,           /* It runs call(owner), for files outside the data directory. */
};

enum io_file_flags {
    IO_FILE_RDONLY = 0,
    IO_FILE_RDWR = 1 << 0,
    IO_FILE_CREATE = 1 << 1,
    IO_FILE_EXCLUSIVE = 1 << 2, /* with CREATE: fail if it exists */
    IO_FILE_TRUNC = 1 << 3,
    IO_FILE_THEN_SYNC = 1 << 4, /* WRITE: fdatasync after the write, one trip */
    IO_FILE_BULK = 1 << 5, /* large and patient (snapshots): a worker of its own, low priority */
    IO_FILE_UNCACHED = 1 << 6, /* OPEN, and each READ of that file: from the disk, not from the
                                  kernel's cache.  What has been written is read, synced or not */
    IO_FILE_UNREAD = 1 << 7,   /* advice: nobody reads this soon.  ZERO: the zeros pass the kernel's
                                cache.  WRITE, THEN_SYNC: what lies well before it leaves that.
                                CLOSE: all that is synced leaves it */
    IO_FILE_CACHED = 1 << 8,   /* advice, OPEN: the kernel begins to read the file into its cache */
    /* Clients wait for it: many such READs run side by side, and BULK has the usual priority. */
    IO_FILE_AWAITED = 1 << 9,
    /* An idle loop may do this WRITE with THEN_SYNC itself, while the disk is quick. */
    IO_FILE_IN_PLACE = 1 << 10,
    /* OPEN: the path is a directory, which is only to be locked or inspected. */
    IO_FILE_DIRECTORY = 1 << 11,
    /* The operation runs despite io_bar_paths. */
    IO_FILE_UNBARRED = 1 << 12,
    /* Advice, ZERO: it is enough to reserve blocks that read as zeros. */
    IO_FILE_RESERVE = 1 << 13,
};
enum { IO_UNCACHED_ALIGN_BYTES = 4096 }; /* of data, size and offset of such a READ */

/* One file operation.  The caller owns it, fills it in, and keeps it (and what it points to) alive
 * and unchanged until it has ended. */
struct io_file_op {
    enum io_file_kind kind;
    uint32_t flags; /* enum io_file_flags */
    int file;
    const char *path;
    const char *path_to;
    void *data; /* WRITE only reads it */
    uint64_t size;
    uint64_t offset;
    struct buffer *list;
    void (*call)(void *owner);
    void *owner;             /* comes back in the event */
    int64_t result;          /* set when it has ended: >= 0, or -errno */
    struct io_file_op *next; /* the backend's */
    bool is_barred;          /* the io's: see io_bar_paths */
};

/* Runs it now, on this thread.  For start, recovery and offline tools.  Returns op->result. */
int64_t io_file_run(struct io *io, struct io_file_op *op);
/* Runs it off the loop thread; IO_EVENT_FILE follows.  Operations submitted at the same time may
 * run in any order and at the same time: submit the second after the first has ended where order
 * matters. */
void io_file_submit(struct io *io, struct io_file_op *op);
/* While this is on, new operations on a path fail with -ENOMEDIUM.  Open files stay usable. */
void io_bar_paths(struct io *io, bool is_on);

/* ── life ────────────────────────────────────────────────────────────────────────────────────── */

/* The real machine; NULL when no more files may be open. */
struct io *io_epoll_new(void);
/* Waits for submitted operations to end, closes everything. */
void io_free(struct io *io);
const char *io_backend_name(const struct io *io);
