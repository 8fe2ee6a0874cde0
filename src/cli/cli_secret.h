/*
 * cli_secret.h — a password from the environment: in NAME, or in the file that NAME_FILE names.
 *
 * The file may end with blank lines.  It is read again for each login, so that a tool which runs
 * for months takes up a new password.
 */
#pragma once

#include "base/compiler.h"

#include <stdbool.h>

/* *out_secret is the caller's, and *out_file is borrowed; each is NULL if there is none.  False:
 * standard error says what is wrong. */
MUST_USE bool cli_secret_find(const char *name, char **out_secret, const char **out_file);
/* `file` may be NULL.  The secret stays while the file is missing or empty, as when it is being
 * replaced. */
void cli_secret_renew(const char *file, char **secret);
