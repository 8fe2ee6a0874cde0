/*
 * node_tls.h — TLS while the node runs: files that are read again, options that change, figures.
 *
 * Whatever is wrong with new files or options, the node goes on with those that it has.
 *
 * Read next: ../config/config_tls.h, ../io/tls/io_tls.h.
 */
#pragma once

#include "config/config.h"

struct host_facts;
struct node;

/* Reads certificates, keys and authorities again, if the node has any. */
void node_tls_reload(struct node *node);
/* Reloads them when tls-auto-reload-interval has passed. */
void node_tls_tick(struct node *node, uint64_t now_ns);
/* config_set; when a tls- option is among the pairs, the files are read again as part of it. */
MUST_USE int node_tls_config_set(struct node *node, const struct slice *pairs, uint32_t count,
                                 struct config_changes *out_changes, struct buffer *error);
void node_tls_facts(const struct node *node, struct host_facts *out);
