/*
 * cli_restart_state_files.h — the saved state (--state-dir) that lets a standby's applier be
 * restarted as a service, without an operator.
 *
 * The applier has to find both clusters even if a node named on its command line is down.  And it
 * must not turn a promoted cluster into a standby again, which it otherwise would whenever that
 * cluster happens to have no keys.
 *
 * Read next: cli/changes/cli_saved_nodes.h, cli_mirror_settings.h.
 */
#pragma once

#include "cli/changes/cli_saved_nodes.h"
#include "cli/cli_backup_import_options.h"

/* The exit status with which `import --follow` with a --state-dir tells its service manager not to
 * restart it. */
enum { CLI_EXIT_DISMISSED = 3 };

/* The state of the process that applies a source's changes to a standby, when it runs as a service.
 * If the struct is zeroed, nothing is saved. */
struct cli_service {
    /* The path given with --state-dir, not owned by this struct. */
    const char *dir;
    struct cli_saved_nodes source, target;
    /* The address of a source node that answered at startup. */
    char from[CLIENT_HOST_BYTES_MAX + 16];
    /* This process is no longer needed, because the standby was promoted or another process now
     * applies the source's changes to it. */
    bool is_dismissed;
};

/* Connects `target`, and finds a reachable node of the source.  On failure it prints the reason and
 * returns false. */
[[nodiscard]] bool cli_service_start(struct cli_service *service, struct cli_conn *target,
                                     const struct cli_move_options *options, const char *from);
/* Records in the state directory that the target has become a standby. */
[[nodiscard]] bool cli_service_note_standby(const struct cli_service *service,
                                            struct buffer *error);
/* Returns true if the target may be made a new standby.  Returns false with an error if the state
 * directory shows that it has been a standby before. */
[[nodiscard]] bool cli_service_may_begin(struct cli_service *service, struct buffer *error);
