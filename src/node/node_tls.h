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

/* This is the state of the reloads that no command makes.  The node owns it. */
struct tls_reload {
    /* A reload waits for its turn, or is under way. */
    bool is_due;
    /* Another one was wanted meanwhile, so the files may have changed since they were read. */
    bool is_due_again;
    /* The operator wants one of them, so it is logged even if it changes nothing. */
    bool is_asked_for;
    bool has_failed;
    uint64_t interval_began_ns; /* of tls-auto-reload-interval */
};

/* Has certificates, keys and authorities read again, if the node has any. */
void node_tls_reload(struct node *node);
/* Begins a reload that is due, or takes its result (file_job.h). */
void node_tls_step(struct node *node);
/* Reloads them when tls-auto-reload-interval has passed. */
void node_tls_tick(struct node *node, uint64_t now_ns);
/* config_set; when a tls- option is among the pairs, the files are read again as part of it, and
 * it may return HOST_AWAITS_FILES. */
MUST_USE int node_tls_config_set(struct node *node, const struct slice *pairs, uint32_t count,
                                 struct config_changes *out_changes, struct buffer *error);
void node_tls_facts(const struct node *node, struct host_facts *out);
