/*
 * secrets.h — which words of a request may be passwords.  Pure.
 *
 * Everything that shows or keeps requests asks here: MONITOR, SLOWLOG and the history of
 * minidb-cli.  The request need not be valid, because a mistyped one has the same password in it.
 * In doubt a word is secret.
 */
#pragma once

#include "base/slice.h"

#include <stdbool.h>
#include <stdint.h>

/* A walk over the words of one request, from the first on.  A zeroed walk begins. */
struct secret_walk {
    uint32_t at;
    bool hides_rest;
};
/* Whether argv[walk->at] is secret; moves on to the next word. */
bool secret_next(struct secret_walk *walk, const struct slice *argv);

/* Whether the value of an option with this name is secret, in minidb or in Redis. */
bool secret_is_option(struct slice name);
