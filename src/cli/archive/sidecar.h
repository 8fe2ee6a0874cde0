/*
 * sidecar.h — the small text files beside the keys of a backup: users, settings, the origin, and
 * the position of a base.
 *
 * Each ends with a line that has its checksum.  The manifest does not name them, so that earlier
 * releases can read the backup.
 */
#pragma once

#include "base/position.h"
#include "cli/backup/cli_origin.h"
#include "cli/carry/carry.h"
#include "cli/load/cli_load.h"

MUST_USE bool sidecar_write_position(const char *dir, struct position position,
                                     struct buffer *error);
MUST_USE bool sidecar_read_position(const char *dir, struct position *out, struct buffer *error);

/* A backup of an earlier release has none.  Damage is only warned of, since the keys are whole. */
MUST_USE bool sidecar_write_origin(const char *dir, struct cli_origin origin, struct buffer *error);
struct cli_origin sidecar_read_origin(const char *dir);

/* These keep the state of a service in such a file.  It is replaced atomically, if it differs. */
MUST_USE bool sidecar_keep(const char *dir, const char *name, struct slice text,
                           struct buffer *error);
/* `out` stays empty if the file is missing or damaged, or if `dir` is NULL. */
void sidecar_recall(const char *dir, const char *name, struct buffer *out);

/* Saves users and settings.  What the server refuses to tell is left out, with a warning.
 * `nodes`: where to go on if the connection breaks; NULL: nowhere. */
MUST_USE bool sidecars_save(struct cli_nodes *nodes, struct cli_conn *conn, const char *dir,
                            struct buffer *error);

/* Zeroed it is empty. */
struct sidecars {
    struct buffer users, settings;
};

/* Reads both; only those that the options ask for have to be there.  What `later` has, if not NULL,
 * stands for its file. */
MUST_USE bool sidecars_read(struct sidecars *sidecars, const char *dir,
                            const struct sidecars *later, const struct cli_move_options *options,
                            struct buffer *error);
/* Names what will stay behind, while there is time to begin again.  False: the target is lost. */
MUST_USE bool sidecars_preview(const struct sidecars *sidecars, struct carry *carry);
/* The last step of a restore, since its own login may end with it.  False: the target is lost, or
 * something was refused and has been named. */
MUST_USE bool sidecars_restore(const struct sidecars *sidecars, struct carry *carry);
void sidecars_free(struct sidecars *sidecars);
