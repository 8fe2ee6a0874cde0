/*
 * secret_arguments.h — decides which arguments of a request may be passwords.  The functions have
 * no side effects.
 *
 * All code that shows or stores requests uses this module: MONITOR, SLOWLOG and the history of
 * minidb-cli.  The request need not be valid, because a mistyped request contains the same
 * password.  In case of doubt, an argument counts as secret.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

/* An iterator over the arguments of one request, for secret_next.  Zero it to start at the first
 * argument. */
struct secret_walk {
    uint32_t at;
    bool hides_rest;
};
/* Returns true if argv[walk->at] may be a password, and advances to the next argument. */
bool secret_next(struct secret_walk *walk, const struct slice *argv);

/* Returns true if the option with this name has a secret value, in minidb or in Redis. */
bool secret_is_option(struct slice name);
