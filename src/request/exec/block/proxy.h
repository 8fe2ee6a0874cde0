/*
 * proxy.h — another node's standing pop (standing.h), as the leader of its key keeps it.
 *
 * Each ends with one OUTCOME over the link that it came by, unless that has broken.
 */
#pragma once

#include "wire/block_wire.h"

struct block_link;
struct proxy;
struct request;
struct wait_queues;

/* Of an ENTER that has a call.  NULL: that is no such pop. */
struct proxy *proxy_new(struct wait_queues *queues, const struct block_link *link,
                        const struct block_message *message);
/* It is never going to run.  Frees it; NULL is allowed. */
void proxy_return(struct proxy *proxy);
/* The request, planned except for its scope.  Once that runs, its answer frees the proxy.  False:
 * its node may stand still. */
bool proxy_pop(struct proxy *proxy, struct request *out);
