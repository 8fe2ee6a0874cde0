/*
 * cli_mirror_settings.h — keeps a standby's settings and ACL users the same as those of its source,
 * or reports the differences.
 *
 * The change stream carries neither, so the applier polls the source for them.  It keeps the last
 * replies, because the source is usually gone when the standby is promoted.
 *
 * A function that returns false has lost the connection to a server, and has put the reason into
 * the peer's error.
 *
 * Read next: cli/config_sync/config_sync.h, cli/archive/settings_and_users_polling.h.
 */
#pragma once

#include "cli/archive/settings_and_users_polling.h"
#include "cli/standby/cli_retry_client.h"

struct cli_mirror {
    struct config_sync config_sync;
    struct sidecar_watch watch;
    /* The --state-dir in which the source's settings and users (`theirs`, `earlier`) are saved
     * across restarts, or NULL.  It is not owned by this struct. */
    const char *dir;
    /* The settings and users that the source reported last.  Each text is empty if the source has
     * never reported it. */
    struct sidecars theirs;
    /* One line for each ACL user that the source has had since all its users were last copied to
     * the standby.  Only these users may be deleted on the standby. */
    struct buffer earlier;
    /* The times, by client_now_ms, at which the settings and the users are next compared. */
    uint64_t settings_ms, users_ms;
};

/* Initialises the mirror.  `source` supplies the login for the source cluster, and need not be
 * connected. */
void cli_mirror_init(struct cli_mirror *mirror, const struct cli_conn *source,
                     struct cli_retry_client *target, const struct cli_move_options *options);
void cli_mirror_deinit(struct cli_mirror *mirror);
/* Reads the source's settings and ACL users, and starts copying them to the standby.  The source's
 * identity must have been verified (cli_source_guard.h). */
[[nodiscard]] bool cli_mirror_begin(struct cli_mirror *mirror, struct cli_retry_client *source);
/* Polls the source's settings and users and updates the standby's, after a fresh heartbeat from the
 * source's `node`.  The standby must have just accepted a batch of changes from this process, which
 * shows that it is not promoted, and no other batch may be in flight. */
[[nodiscard]] bool cli_mirror_beat(struct cli_mirror *mirror, const struct client_node *node);
/* Makes the next cli_mirror_beat compare all settings and users again, because the standby may have
 * lost what was written. */
void cli_mirror_forget_target(struct cli_mirror *mirror);
/* Prints the source's settings and users that a promoted standby lacks, without changing
 * anything. */
void cli_mirror_report(struct cli_mirror *mirror);
