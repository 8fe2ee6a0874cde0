/*
 * io_backend.h — what a machine must be able to do: io.h as a table of functions.
 *
 * A backend's own struct begins with `struct io`, so that io.c can find the table.  What a
 * `struct io_socket` holds is each backend's own affair.  Private to src/io.
 *
 * Read next: io.c, io_epoll.c, tests/machine/io_sim.c.
 */
#pragma once

#include "io/io.h"
#include "io/io_crash_surviving_memory.h"

/* An open connection on its way from one io to that of another thread. */
struct io_wire {
    int descriptor;
    struct tls_stream *stream; /* NULL: it is plain */
};

struct io_backend {
    const char *name; /* NULL: that of the inner io */
    uint64_t (*clock_ns)(struct io *io);
    uint64_t (*wall_us)(struct io *io);
    uint64_t (*random)(struct io *io);
    void (*machine_boot)(struct io *io, char *out);
    bool (*is_virtual)(struct io *io);
    uint32_t (*processors)(struct io *io);   /* NULL: 0 */
    struct io_quota (*quota)(struct io *io); /* NULL: none */
    int (*notify)(struct io *io, const char *state);
    /* If both are NULL, those of the inner io are used.  Without one there are no notes. */
    int (*note_open)(struct io *io, const char *name, struct io_note **out_note);
    void (*note_close)(struct io *io, struct io_note *note, bool is_kept);
    void (*wait)(struct io *io, uint64_t deadline_ns);
    bool (*next)(struct io *io, struct io_event *out_event);
    bool (*poll)(struct io *io, struct io_socket *socket, struct buffer *room,
                 struct io_event *out_event); /* NULL: false */
    void (*wake)(struct io *io);
    int (*listen)(struct io *io, const char *host, uint16_t port, void *owner,
                  struct io_socket **out_socket);
    /* This is NULL on a machine without Unix sockets. */
    int (*listen_unix)(struct io *io, const struct io_unix_options *options, void *owner,
                       struct io_socket **out_socket);
    int (*connect)(struct io *io, const char *host, uint16_t port, void *owner,
                   struct io_socket **out_socket);
    void (*socket_own)(struct io *io, struct io_socket *socket, void *owner);
    /* Both NULL where nothing is encrypted. */
    void (*socket_role)(struct io *io, struct io_socket *socket, enum io_role role);
    struct io_security (*socket_security)(struct io *io, struct io_socket *socket,
                                          struct buffer *out_name);
    bool (*socket_is_drained)(struct io *io, struct io_socket *socket); /* NULL: true */
    /* Both NULL but on the real machine. */
    bool (*socket_detach)(struct io *io, struct io_socket *socket, struct io_wire *out);
    int (*socket_attach)(struct io *io, const struct io_wire *wire, void *owner,
                         struct io_socket **out_socket);
    void (*recv_pause)(struct io *io, struct io_socket *socket);
    void (*recv_resume)(struct io *io, struct io_socket *socket);
    int64_t (*send)(struct io *io, struct io_socket *socket, struct slice data);
    int (*datagram_open)(struct io *io, const char *host, uint16_t port, void *owner,
                         struct io_socket **out_socket);
    int (*datagram_send)(struct io *io, struct io_socket *socket, const char *host, uint16_t port,
                         struct slice data);
    void (*datagram_from)(struct io *io, struct io_socket *socket, char *out, size_t size);
    void (*close)(struct io *io, struct io_socket *socket);
    void (*socket_name)(struct io *io, struct io_socket *socket, bool remote, char *out,
                        size_t size);
    uint16_t (*socket_port)(struct io *io, struct io_socket *socket);
    int (*socket_descriptor)(struct io *io, struct io_socket *socket);
    uint32_t (*socket_silent_ms)(struct io *io, struct io_socket *socket);        /* NULL: 0 */
    struct io_unacked (*socket_unacked)(struct io *io, struct io_socket *socket); /* NULL: zeros */
    void (*socket_shut_down)(struct io *io, struct io_socket *socket); /* NULL: at close */
    void (*keepalive_set)(struct io *io, uint32_t idle_s); /* NULL: that of the inner io, if any */
    uint32_t (*connections_limit)(struct io *io, uint32_t wanted);
    int64_t (*file_run)(struct io *io, struct io_file_op *op);
    void (*file_submit)(struct io *io, struct io_file_op *op);
    void (*free)(struct io *io);
};

struct io {
    const struct io_backend *backend;
    struct io *inner; /* that it stands in front of; NULL: it is a machine */
    /* See io_bar_paths.  Only a machine's own is set. */
    _Atomic(bool) bars_paths;
};

/* The io with this backend, among `io` and those behind it; NULL: there is none. */
struct io *io_find(struct io *io, const struct io_backend *backend);

/* Gives up a connection, right before an io_wait.  False: not now, something of it is under way.
 * The socket stays, to be asked what it is, and to be closed before the one that it has become. */
[[nodiscard]] bool io_socket_detach(struct io *io, struct io_socket *socket, struct io_wire *out);
/* Takes it over, whatever the result, and begins to receive. */
[[nodiscard]] int io_socket_attach(struct io *io, const struct io_wire *wire, void *owner,
                                   struct io_socket **out_socket);
