/*
 * catalog.h — the scripts and the libraries of functions that a cluster knows.
 *
 * They are kept under a few keys of partition 0, in a database that no client can select.  So the
 * log, snapshots, transfers, repair and transactions treat them as they treat all data, and what a
 * request finds here is what the writes before it left.  FLUSHALL and eviction spare them.
 *
 * Texts that are handed out are valid until the next change of a key.
 */
#pragma once

#include "command/command.h"

enum { CATALOG_SHA_DIGITS = 40 }; /* a SHA-1 in hex, lower case */

/* The body that EVALSHA means by its first argument.  False: NOSCRIPT is the caller's to say. */
MUST_USE bool catalog_script(struct command_ctx *ctx, struct slice argument,
                             char out_sha[CATALOG_SHA_DIGITS], struct slice *out_body);
/* EVAL has compiled this body, and is about to run it.  Cheap when it is known already. */
void catalog_note_script(struct command_ctx *ctx, const char sha[CATALOG_SHA_DIGITS],
                         struct slice body);

struct catalog_function {
    struct slice name;            /* as it was asked for: any case */
    struct slice code;            /* of its library, with the first line */
    char sha[CATALOG_SHA_DIGITS]; /* of that code */
};
/* The function that FCALL means by its first argument.  False: there is none. */
MUST_USE bool catalog_function(struct command_ctx *ctx, struct slice argument,
                               struct catalog_function *out);
