/*
 * http.h — a few HTTP connections over which a node tells of itself.
 *
 *   http_on_event(http, &event, &request)   true: a request wants an answer, now
 *   http_answer(http, &answer)              gives it
 *
 * Only GET and HEAD are handed out; all other requests are answered here.  One request of a
 * connection is answered a turn of the loop.  Who sends the next one before the answer has come
 * gets that one answer, and the connection ends.
 *
 * Bounded memory and time: HTTP_CONNS_MAX connections, of which the one that has been silent
 * longest makes way for a new one; HTTP_REQUEST_BYTES_MAX of a request; and every state of a
 * connection ends by itself (http_tick).
 *
 * Read next: http_request.h.
 */
#pragma once

#include "base/compiler.h"
#include "network/http/http_request.h"

struct http;
struct io;
struct io_event;

struct http_answer {
    int status;        /* 200, 404, 503 */
    const char *type;  /* Content-Type */
    const char *extra; /* further fields, each with its CR LF; NULL: none */
    struct slice body; /* borrowed for the call */
};

struct http *http_new(struct io *io);
void http_free(struct http *http); /* NULL is allowed */
/* May be called for several addresses.  < 0: -errno. */
MUST_USE int http_listen(struct http *http, const char *host, uint16_t port);

bool http_owns(const struct http *http, const struct io_event *event);
/* True: *out_request (valid until the answer) is to be answered with http_answer at once. */
MUST_USE bool http_on_event(struct http *http, const struct io_event *event,
                            struct http_request *out_request);
void http_answer(struct http *http, const struct http_answer *answer);
/* From within a command that runs long: asks each socket once, apart from the loop.  `answer` has
 * to call http_answer. */
void http_serve_aside(struct http *http, void (*answer)(struct http *http, struct slice path));
/* Ends what takes too long; a few times a second. */
void http_tick(struct http *http, uint64_t now_ns);
