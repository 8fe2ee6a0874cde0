/*
 * cli_users_and_settings.h — imports what applications rely on in a running server besides its
 * data: its ACL users, notify-keyspace-events and, from a minidb, the other settings.
 *
 * They are copied on request (--with-users, --with-settings), and otherwise only reported.  A user
 * that the cluster already had is not changed without --replace, and the user that runs the import
 * never is.  They are written once, as the last step.  So an interrupted run leaves no password
 * behind that the source may revoke before the next run, and the import's own writes cause no
 * keyspace events.  ACL rules are not printed, since they hold password hashes.
 *
 * Read next: cli_source_servers.h.
 */
#pragma once

#include "cli/import/cli_source_servers.h"

/* The state of importing users and settings.  A zeroed struct is valid and empty. */
struct access {
    /* The combined notify-keyspace-events flags of all source servers. */
    struct buffer events;
    bool are_events_untold;
    /* A user or setting that the operator asked for could not be copied. */
    bool has_left;
};

/* Reads notify-keyspace-events from the sources.  Call it only while --follow has not changed that
 * setting.  Returns false with the reason in import->error. */
[[nodiscard]] bool access_read_events(struct access *access, struct sources *sources);
/* With --with-settings, notes the source's number of databases, so that the keys do not raise the
 * target's beyond it.  Returns false with the reason in import->error. */
[[nodiscard]] bool access_read_databases(struct sources *sources);
/* Reports the users and settings that differ on the target, and copies them if `is_last` is set.
 * Returns false with the reason in import->error. */
[[nodiscard]] bool access_bring(struct access *access, struct sources *sources, bool is_last);
/* Prints import->error as the reason why users and settings are not copied, and clears the
 * error. */
void access_give_up(struct access *access, struct import *import);
void access_free(struct access *access);
