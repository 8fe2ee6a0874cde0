/*
 * tls_stream.h — one TLS connection, without its socket: bytes that arrived are passed in, and
 * bytes that leave go to a function.  Nothing ever waits.
 *
 * Receiving keeps nothing back but an incomplete record, so whoever waits for the socket to become
 * readable misses nothing.
 *
 * Sending looks like a socket's.  What has been encrypted cannot be taken back, so when the wire
 * takes only a part of it the stream keeps the rest, and reports all but the last byte as sent.
 * The caller comes back with that byte when there is room, and closes only behind it.
 *
 * Read next: tls_context.h; ../io/tls/io_tls.h and ../client/client_tls.h use it.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"

#include <stdbool.h>
#include <stdint.h>

struct tls_context;
struct tls_stream;

enum { TLS_FIRST_BYTE = 0x16 }; /* of what a client sends: a record of the handshake */

/* Plain bytes that a stream may have taken and not passed on, and those of a record that has
 * arrived in part. */
enum { TLS_SEND_BYTES = 64 << 10, TLS_LAG_BYTES = TLS_SEND_BYTES + (16 << 10) };

/* Returns the bytes taken (0: there is no room) or -errno. */
typedef int64_t tls_wire_send(void *owner, struct slice bytes);

/* `name`: the host name or IP address that the other side's certificate has to be for; NULL: any.
 * A client begins its handshake with a tls_stream_receive of no bytes. */
struct tls_stream *tls_stream_new(struct tls_context *context, const char *name,
                                  tls_wire_send *send, void *owner);
/* Says goodbye, once, if the wire has room.  It can still receive. */
void tls_stream_shut_down(struct tls_stream *stream);
/* Shuts it down first.  NULL is allowed. */
void tls_stream_free(struct tls_stream *stream);
/* Its bytes leave another way from now on. */
void tls_stream_rewire(struct tls_stream *stream, tls_wire_send *send, void *owner);

enum tls_result {
    TLS_OPEN,
    TLS_CLOSED,     /* the other side sends nothing more; sending may still work */
    TLS_FAILED,     /* tls_stream_failure says why */
    TLS_NOT_SPOKEN, /* likewise: a server has answered with something that is no TLS */
};

/* Takes all that arrived, and appends what it decrypts to `out`, whatever the result. */
MUST_USE enum tls_result tls_stream_receive(struct tls_stream *stream, struct slice bytes,
                                            struct buffer *out);
/* After the handshake.  Returns the bytes taken, or -errno. */
MUST_USE int64_t tls_stream_send(struct tls_stream *stream, struct slice bytes);
/* Sends what waits for room.  True: nothing does any more, or the wire is broken. */
bool tls_stream_flush(struct tls_stream *stream);
bool tls_stream_has_output(const struct tls_stream *stream);

bool tls_stream_is_established(const struct tls_stream *stream);
/* One line for people; "" while all is well. */
const char *tls_stream_failure(const struct tls_stream *stream);
/* Appends the common name of the other side's verified certificate.  False: there is none. */
MUST_USE bool tls_stream_common_name(const struct tls_stream *stream, struct buffer *out);
