/*
 * backup_metadata_files.h — the small text files that accompany the RDB files of a backup: users,
 * settings, facts about the source cluster, and a base backup's position in the change stream.
 *
 * Each file ends with a checksum line.  The manifest does not list them, so that older releases can
 * read the backup.
 */
#pragma once

#include "base/change_stream_position.h"
#include "cli/backup/cli_origin_cluster_info.h"
#include "cli/bulk_load/cli_load.h"
#include "cli/config_sync/config_sync.h"

[[nodiscard]] bool sidecar_write_position(const char *dir, struct position position,
                                          struct buffer *error);
[[nodiscard]] bool sidecar_read_position(const char *dir, struct position *out,
                                         struct buffer *error);

/* These write and read the backup's `origin` file, which backups of older releases lack.  A damaged
 * file only causes a warning, because the keys are still intact. */
[[nodiscard]] bool sidecar_write_origin(const char *dir, struct cli_origin origin,
                                        struct buffer *error);
struct cli_origin sidecar_read_origin(const char *dir);

/* Saves a service's state in a checksummed text file.  The file is replaced atomically, and only if
 * `text` differs from its contents. */
[[nodiscard]] bool sidecar_save_state(const char *dir, const char *name, struct slice text,
                                      struct buffer *error);
/* Reads a checksummed text file into `out`, which stays empty if the file is missing or damaged, or
 * if `dir` is NULL. */
void sidecar_load_state(const char *dir, const char *name, struct buffer *out);

/* Saves the server's users and settings in `dir`.  Whatever the server refuses to list is left out
 * with a warning.  If `nodes` is not NULL, another node is tried when the connection breaks. */
[[nodiscard]] bool sidecars_save(struct cli_node_pool *nodes, struct cli_conn *conn,
                                 const char *dir, struct buffer *error);

/* A backup's users and settings, as text.  A zeroed struct is valid and empty. */
struct sidecars {
    struct buffer users, settings;
};

/* Reads a backup's users and settings, and fails only if one that the options ask for is missing or
 * damaged.  If `later` is not NULL, its non-empty texts take the place of the files. */
[[nodiscard]] bool sidecars_read(struct sidecars *sidecars, const char *dir,
                                 const struct sidecars *later,
                                 const struct cli_move_options *options, struct buffer *error);
/* Prints the users and settings that will not be restored, early enough for the operator to start
 * over.  Returns false if the connection to the target is lost. */
[[nodiscard]] bool sidecars_preview(const struct sidecars *sidecars,
                                    struct config_sync *config_sync);
/* Restores the settings and users.  This is the last step of a restore, because it may invalidate
 * the restore's own login.  Returns false if the connection to the target cluster is lost, or if it
 * has refused something, which is printed. */
[[nodiscard]] bool sidecars_restore(const struct sidecars *sidecars,
                                    struct config_sync *config_sync);
void sidecars_free(struct sidecars *sidecars);
