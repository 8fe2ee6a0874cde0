/*
 * http_request.h — the head of an HTTP/1.x request, as far as a port that only tells needs it.
 *
 * Pure, and without a state: it looks at what has arrived so far, as a whole.  RFC 9112 where it
 * matters: what two programs could read differently (a folded line, a space before the colon, two
 * Hosts, a lone CR) is refused.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

enum http_method { HTTP_GET, HTTP_HEAD, HTTP_OTHER };

struct http_request {
    enum http_method method;
    struct slice path; /* without the query; borrowed from the input */
    bool keeps_alive;  /* the client wants to ask more over this connection */
    bool has_body;     /* which nobody reads: what follows the head is no request */
};

/* > 0: the head is complete, and has so many bytes.  0: more of it has to come.  < 0: minus the
 * status that refuses it (-400: it is malformed). */
int http_request_parse(struct slice input, struct http_request *out_request);
