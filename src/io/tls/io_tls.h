/*
 * io_tls.h — another io with TLS in front of it.  Above it sockets carry plain bytes as ever.
 *
 * Only a node that was started with tls-port or tls-cluster has one; without it nothing of this
 * runs.  io_chaos goes on top of it, so that faults meet the same bytes with TLS and without.
 *
 * A policy says for each role of a socket (io_socket_role) whether TLS is spoken.  Where it is
 * optional, a listener tells by the first byte of a connection, and a dialing socket connects again
 * without TLS when the other side answers with something else.
 *
 * A connection is accepted at once, so whoever bounds connections bounds handshakes, too.  One that
 * is dialed is connected when its handshake is over.  A handshake that fails or takes too long is
 * an error of the connection, -EPROTO.  Handshakes are costly: a turn of the loop makes a few steps
 * of clients' handshakes, and the others wait.
 *
 * Read next: io_tls.c, ../../tls/tls_stream.h.
 */
#pragma once

#include "io/io.h"

struct io_tls;
struct log;
struct tls_context;

enum io_tls_mode { IO_TLS_NO, IO_TLS_OPTIONAL, IO_TLS_YES };

struct io_tls_rule {
    enum io_tls_mode mode;
    struct tls_context *accepting, *dialing; /* owned, one reference each; NULL: not needed */
    const char *refusal;                     /* static; the answer to who comes without TLS */
    char name[256]; /* that certificates must be for; "": the host that is dialed */
};

struct io_tls_policy {
    struct io_tls_rule rules[IO_ROLES];
};

struct io_tls_stats {
    uint64_t handshakes, handshakes_failed;
    uint32_t connections; /* that are encrypted */
};

/* Takes the io over: io_free of io_tls_io frees both.  `log` is borrowed; NULL: none. */
struct io_tls *io_tls_new(struct io *inner, struct log *log);
struct io *io_tls_io(struct io_tls *tls);
/* The one that this io is, or stands in front of; NULL: none. */
struct io_tls *io_tls_find(struct io *io);
/* For handshakes that begin from now on.  Takes the contexts over. */
void io_tls_set_policy(struct io_tls *tls, const struct io_tls_policy *policy);
const struct io_tls_policy *io_tls_policy(const struct io_tls *tls);
void io_tls_policy_release(struct io_tls_policy *policy);
const struct io_tls_stats *io_tls_stats(const struct io_tls *tls);
