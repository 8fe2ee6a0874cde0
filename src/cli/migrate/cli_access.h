/*
 * cli_access.h — what applications rely on in a running server beside its data: its users, and
 * notify-keyspace-events.
 *
 * They come along on request (--with-users, --with-settings), and are named otherwise.  No user
 * that the cluster had before is changed without --replace, and the one that imports never is.
 * Rules are not printed, since they hold the hashes of passwords.
 *
 * Read next: cli_source.h.
 */
#pragma once

#include "cli/migrate/cli_key_set.h"
#include "cli/migrate/cli_source.h"

/* Zeroed it is empty. */
struct access {
    struct key_list created; /* names of the users that this run has made */
    struct key_set written;  /* the lines of ACL LIST that they were last given */
    struct buffer events;    /* the flags of the sources */
    bool are_events_untold;
    bool has_left; /* something that was asked for did not come along */
};

/* Reads the flags, at a time when --follow has not changed them.  False: import->error. */
MUST_USE bool access_read_events(struct access *access, struct sources *sources);
/* Brings over or names what differs, and may be repeated.  The flags are only set if it `is_last`,
 * so that the import's own writes cause no events.  False: import->error. */
MUST_USE bool access_bring(struct access *access, struct sources *sources, bool is_last);
void access_free(struct access *access);
