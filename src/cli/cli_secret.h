/*
 * cli_secret.h — reads a password from the environment variable NAME, or from the file that the
 * variable NAME_FILE names.
 *
 * The file may end with blank lines.  It is read again for each login, so that a tool which runs
 * for months picks up a new password.
 */
#pragma once

/* Looks up the password for the variable `name`.  The caller frees *out_secret; *out_file points
 * into the environment.  Each is NULL if not set.  On an error it prints a message and returns
 * false. */
[[nodiscard]] bool cli_secret_find(const char *name, char **out_secret, const char **out_file);
/* Rereads *secret from `file`, unless `file` is NULL.  The old secret is kept while the file is
 * missing or empty, as happens while it is being replaced. */
void cli_secret_renew(const char *file, char **secret);
