/*
 * node_tls.h — manages TLS while the node runs: reloading certificates, changing options, and
 * statistics.
 *
 * If new files or options are invalid, the node goes on with the ones that it has.
 *
 * Read next: ../config/config_tls.h, ../io/tls/io_tls.h.
 */
#pragma once

#include "config/config.h"

struct host_facts;
struct node;

/* The state of certificate reloads that are not part of a command.  The node owns it. */
struct tls_reload {
    /* True if a reload of the certificates is queued or running. */
    bool is_due;
    /* True if another reload was requested during this one, so the files may have changed since
     * they were read. */
    bool is_due_again;
    /* True if the operator has requested a pending reload, which is then logged even if it changes
     * nothing. */
    bool is_asked_for;
    bool has_failed;
    /* The start time of the current tls-auto-reload-interval. */
    uint64_t interval_began_ns;
};

/* Starts reloading the certificates, keys and certificate authorities, if the node uses TLS. */
void node_tls_reload(struct node *node);
/* Starts a reload of the certificates that is due, or installs its result
 * (config_file_background_io.h). */
void node_tls_step(struct node *node);
/* Starts a reload of the certificates each time tls-auto-reload-interval has passed, and follows
 * what the members speak (control/membership/link_tls.h). */
void node_tls_tick(struct node *node, uint64_t now_ns);
/* Sets options as config_set does.  If a tls- option is among them, it also reloads the
 * certificates, and may return HOST_AWAITS_FILES. */
[[nodiscard]] int node_tls_config_set(struct node *node, const struct slice *pairs, uint32_t count,
                                      struct config_changes *out_changes, struct buffer *error);
void node_tls_facts(const struct node *node, struct host_facts *out);
