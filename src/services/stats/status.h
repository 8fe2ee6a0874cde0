/*
 * status.h — the node and its cluster as one JSON document: what the page on the port of metrics
 * shows (node/page.html).
 *
 * No keys and no values, and of slow commands only their names.  Nodes are meant by their position
 * in "nodes", as in host.h.
 */
#pragma once

#include "base/buffer.h"

struct host;

/* Appends the document: a reply in JSON, {"success":true,"data":{...}}.  trouble: why the node
 * cannot serve; "": it can. */
void status_write(struct host *host, const char *trouble, struct buffer *out);
