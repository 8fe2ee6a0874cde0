/*
 * http.h — a minimal HTTP server for the node's monitoring endpoints.
 *
 *   http_on_event(http, &event, &request)   returns true if a request must be answered now
 *   http_answer(http, &answer)              sends the response
 *
 * Only GET and HEAD requests reach the caller; this module answers all others itself.  A connection
 * gets one response per loop iteration.  Pipelining is not supported: only the first request is
 * answered, and the connection is then closed.
 *
 * Memory and time are bounded.  There are at most HTTP_CONNS_MAX connections, and a new one evicts
 * the longest idle one.  A request has at most HTTP_REQUEST_BYTES_MAX bytes, and every connection
 * state has a timeout (http_tick).
 *
 * Read next: http_request.h.
 */
#pragma once

#include "network/http/http_request.h"

struct http;
struct io;
struct io_event;

struct http_answer {
    /* The HTTP status code, such as 200, 404 or 503. */
    int status;
    /* The value of the Content-Type header. */
    const char *type;
    /* Additional header lines, each ending in CR LF, or NULL. */
    const char *extra;
    /* The response body, which needs to stay valid only during http_answer. */
    struct slice body;
};

struct http *http_new(struct io *io);
/* Closes all listeners and connections, and frees the HTTP server.  NULL is allowed. */
void http_free(struct http *http);
/* Listens for HTTP connections on an address, and may be called for several addresses.  Returns 0
 * or -errno. */
[[nodiscard]] int http_listen(struct http *http, const char *host, uint16_t port);

bool http_owns(const struct http *http, const struct io_event *event);
/* Handles a socket event.  Returns true if a request is complete; the caller must then call
 * http_answer at once, and `*out_request` is valid until then. */
[[nodiscard]] bool http_on_event(struct http *http, const struct io_event *event,
                                 struct http_request *out_request);
void http_answer(struct http *http, const struct http_answer *answer);
/* Serves HTTP requests while a long command blocks the event loop, by polling each socket once.
 * The callback `answer` must call http_answer. */
void http_serve_aside(struct http *http, void (*answer)(struct http *http, struct slice path));
/* Closes the HTTP connections that have timed out.  Call it a few times per second. */
void http_tick(struct http *http, uint64_t now_ns);
