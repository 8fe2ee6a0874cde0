/*
 * cli_service.h — what an applier needs when it is restarted without an operator (--state-dir).
 *
 * It has to find both clusters while a named node is dead.  And it must not turn a promoted cluster
 * into a standby again, which it would whenever that cluster happens to have no keys.
 *
 * Read next: cli/changes/cli_contacts.h, cli_mirror.h.
 */
#pragma once

#include "cli/changes/cli_contacts.h"
#include "cli/cli_move.h"

/* With this exit status an applier that has a --state-dir asks not to be restarted. */
enum { CLI_EXIT_DISMISSED = 3 };

/* A zeroed service keeps nothing. */
struct cli_service {
    /* This is the borrowed --state-dir. */
    const char *dir;
    struct cli_contacts source, target;
    /* This node of the source has answered. */
    char from[CLIENT_HOST_BYTES_MAX + 16];
    /* The standby was promoted, or has another applier. */
    bool is_dismissed;
};

/* Opens `target`, and finds a node of the source.  If not, it says why on standard error. */
MUST_USE bool cli_service_start(struct cli_service *service, struct cli_conn *target,
                                const struct cli_move_options *options, const char *from);
/* Notes that the target is a standby by now. */
MUST_USE bool cli_service_note_standby(const struct cli_service *service, struct buffer *error);
/* Returns false, and says why, if the target has been a standby before. */
MUST_USE bool cli_service_may_begin(struct cli_service *service, struct buffer *error);
