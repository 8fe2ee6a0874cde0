/*
 * io_tls.h — an I/O backend that adds TLS to another backend.  Its users send and receive plaintext
 * as usual.
 *
 * Only a node that was started with tls-port or tls-cluster uses it.  io_chaos is layered on top,
 * so that injected faults hit the same bytes with and without TLS.
 *
 * A policy says for each socket role (io_socket_role) whether TLS is used.  Where TLS is optional,
 * a listener detects it from the connection's first byte, and an outgoing socket reconnects without
 * TLS if the other side answers with something else.
 *
 * An incoming connection is reported before its handshake, so a limit on connections also limits
 * handshakes.  An outgoing connection is reported as connected after its handshake.  A handshake
 * that fails or times out ends the connection with -EPROTO.  Handshakes are costly, so each loop
 * iteration runs only a few steps of clients' handshakes and queues the rest.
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
    /* The TLS contexts for incoming and outgoing connections, or NULL if not needed.  The rule
     * holds one reference to each. */
    struct tls_context *accepting, *dialing;
    /* The static text that is sent to a peer that connects without TLS where it is required. */
    const char *refusal;
    /* The static reason that is given if a dialed peer does not speak TLS where it is required, or
     * NULL for the usual one. */
    const char *unspoken;
    /* The reason why peers would refuse this rule's certificates, or "".  If the rule has no
     * contexts, each connection that needs TLS fails with this reason. */
    char flaw[256];
    /* The name for which the peer's certificate must be issued.  If it is "", an outgoing
     * connection expects the dialled host. */
    char name[256];
};

struct io_tls_policy {
    struct io_tls_rule rules[IO_ROLES];
};

struct io_tls_stats {
    uint64_t handshakes, handshakes_failed;
    /* The number of open connections that are encrypted. */
    uint32_t connections;
};

/* Wraps `inner` in a TLS backend and takes ownership of it: io_free on io_tls_io's result frees
 * both.  `log` is not owned, and may be NULL. */
struct io_tls *io_tls_new(struct io *inner, struct log *log);
struct io *io_tls_io(struct io_tls *tls);
/* Returns the TLS backend that `io` is or wraps, or NULL if there is none. */
struct io_tls *io_tls_find(struct io *io);
/* Sets the TLS policy for handshakes that begin from now on, and takes over the policy's references
 * to its contexts. */
void io_tls_set_policy(struct io_tls *tls, const struct io_tls_policy *policy);
/* Changes the mode of one role for connections that begin from now on. */
void io_tls_set_mode(struct io_tls *tls, enum io_role role, enum io_tls_mode mode);
const struct io_tls_policy *io_tls_policy(const struct io_tls *tls);
void io_tls_policy_release(struct io_tls_policy *policy);
const struct io_tls_stats *io_tls_stats(const struct io_tls *tls);
