/*
 * tls_stream.h — one non-blocking TLS connection, independent of its socket.  The caller passes in
 * received bytes, and a callback sends the encrypted output.
 *
 * Receiving buffers nothing but an incomplete record, so a caller that waits for the socket to
 * become readable misses no data.
 *
 * Sending behaves like a socket's send.  Encryption cannot be undone, so if the socket accepts only
 * part of the output, the stream buffers the rest and reports all but the last byte as sent.  The
 * caller sends that byte again when there is room, and closes the connection only afterwards.
 *
 * Read next: tls_context.h; ../io/tls/io_tls.h and ../client/client_tls.h use this module.
 */
#pragma once

#include "base/buffer.h"

#include <stdint.h>

struct tls_context;
struct tls_stream;

/* The first byte that a TLS client sends, which is the record type "handshake". */
enum { TLS_FIRST_BYTE = 0x16 };

/* TLS_SEND_BYTES is the most plaintext that a stream may have accepted but not yet sent.
 * TLS_LAG_BYTES adds one record that the peer has received only in part. */
enum { TLS_SEND_BYTES = 64 << 10, TLS_LAG_BYTES = TLS_SEND_BYTES + (16 << 10) };

/* The callback that writes encrypted bytes to the socket.  It returns the number of bytes accepted
 * (0 if there is no room), or -errno. */
typedef int64_t tls_wire_send(void *owner, struct slice bytes);

/* Creates a TLS stream.  The peer's certificate must be for the host name or IP address `name`,
 * unless that is NULL.  A client starts its handshake by calling tls_stream_receive with no
 * bytes. */
struct tls_stream *tls_stream_new(struct tls_context *context, const char *name,
                                  tls_wire_send *send, void *owner);
/* Sends the TLS close_notify alert, at most once and only if no output is pending.  The stream can
 * still receive. */
void tls_stream_shut_down(struct tls_stream *stream);
/* Shuts the stream down and frees it.  NULL is allowed. */
void tls_stream_free(struct tls_stream *stream);
/* Replaces the callback through which the stream sends its encrypted bytes. */
void tls_stream_rewire(struct tls_stream *stream, tls_wire_send *send, void *owner);

enum tls_result {
    TLS_OPEN,
    /* The peer has closed its direction of the connection.  Sending may still work. */
    TLS_CLOSED,
    /* The connection has failed, and tls_stream_failure returns the reason. */
    TLS_FAILED,
    /* The connection has failed because the peer's first bytes were not TLS. */
    TLS_NOT_SPOKEN,
};

/* Consumes all of the received `bytes`, and appends the decrypted data to `out`, even if the result
 * is a failure. */
[[nodiscard]] enum tls_result tls_stream_receive(struct tls_stream *stream, struct slice bytes,
                                                 struct buffer *out);
/* Encrypts and sends `bytes`; the handshake must be complete.  Returns the number of bytes
 * accepted, or -errno. */
[[nodiscard]] int64_t tls_stream_send(struct tls_stream *stream, struct slice bytes);
/* Sends the stream's buffered output.  Returns true if none remains, or if the connection is
 * broken. */
bool tls_stream_flush(struct tls_stream *stream);
bool tls_stream_has_output(const struct tls_stream *stream);

bool tls_stream_is_established(const struct tls_stream *stream);
/* Returns a one-line message that says why the stream has failed, or "" if it has not. */
const char *tls_stream_failure(const struct tls_stream *stream);
/* Appends the common name of the peer's verified certificate to `out`.  Returns false if there is
 * no such name. */
[[nodiscard]] bool tls_stream_common_name(const struct tls_stream *stream, struct buffer *out);
