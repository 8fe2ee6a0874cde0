/*
 * options.h — the options of continuous backups and of restores, on the command line.
 */
#pragma once

#include "cli/cli_move.h"

/* False: it is none of them. */
bool archive_flag(struct cli_move_options *options, const char *name);
/* Likewise.  *out_why: what is wrong with the value, or NULL. */
bool archive_option(struct cli_move_options *options, const char *name, const char *value,
                    const char **out_why);
/* NULL, or which options do not go together. */
const char *archive_options_check(const struct cli_move_options *options, bool is_backup,
                                  bool is_restore, const char *path);
