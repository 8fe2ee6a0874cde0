/*
 * cli_access.h — what applications rely on in a running server beside its data: its users,
 * notify-keyspace-events, and the other settings of a minidb.
 *
 * They come along on request (--with-users, --with-settings), and are named otherwise.  No user
 * that the cluster had before is changed without --replace, and the one that imports never is.
 * They are written once, as the last step: so a run that is interrupted leaves no password behind
 * that the source may revoke before the next, and the import's own writes cause no events.
 * Rules are not printed, since they hold the hashes of passwords.
 *
 * Read next: cli_source.h.
 */
#pragma once

#include "cli/import/cli_source.h"

/* Zeroed it is empty. */
struct access {
    struct buffer events; /* the flags of the sources */
    bool are_events_untold;
    bool has_left; /* something that was asked for did not come along */
};

/* Reads the flags, at a time when --follow has not changed them.  False: import->error. */
MUST_USE bool access_read_events(struct access *access, struct sources *sources);
/* Names what differs, and brings it over if it `is_last`.  False: import->error. */
MUST_USE bool access_bring(struct access *access, struct sources *sources, bool is_last);
/* Says import->error as the reason why they stay behind, and clears it. */
void access_give_up(struct access *access, struct import *import);
void access_free(struct access *access);
