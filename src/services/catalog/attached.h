/*
 * attached.h — code that travels with a call, to a group that cannot look into the catalog.
 *
 * The first argument of EVALSHA or FCALL then is: the first key of the catalog, the SHA-1 of the
 * code (zeros: there is none), u32 the size of the client's argument, that argument, the code.
 *
 * From cluster version 0.4 on, a transaction carries each of its first CATALOG_SHARED_MAX codes
 * once.  Later calls of such a code have its SHA-1 and no text.  An argument of FCALL may then
 * begin with the second key instead, and end with the u64 revision of the catalog that had this
 * code.
 *
 * Read next: request/route/script_code.h.
 */
#pragma once

#include "command/calls.h"
#include "services/catalog/catalog.h"

enum { CATALOG_SHARED_MAX = 64 }; /* a part of the format */

/* What the scripts of a transaction need to know of its other calls. */
struct catalog_calls {
    bool has_catalog_command; /* SCRIPT or FUNCTION */
    uint32_t count;
    const struct slice *shared[CATALOG_SHARED_MAX]; /* arguments with attached code */
};
static inline void catalog_calls_init(struct catalog_calls *calls)
{
    calls->has_catalog_command = false;
    calls->count = 0;
}
/* For each call in order.  Only those with COMMAND_NOSCRIPT can matter. */
void catalog_calls_add(struct catalog_calls *calls, const struct call *call);
/* Whether the call is SCRIPT or FUNCTION. */
bool catalog_is_command(const struct call *call);

bool catalog_is_attached(struct slice argument);
/* The argument as its client gave it, whether or not code is attached. */
struct slice catalog_name(struct slice argument);
/* False: it names none. */
bool catalog_attached_revision(struct slice argument, uint64_t *out);
/* Appends such an argument as it would be without that. */
void catalog_append_unrevised(struct buffer *to, struct slice argument);
/* Takes an attached argument apart.  `calls` is NULL outside a transaction.  False: no code. */
MUST_USE bool catalog_detach(const struct catalog_calls *calls, struct slice argument,
                             struct catalog_function *out);

/* A request that is given its code, call by call.  The caller fills in the first four fields. */
struct catalog_attaching {
    struct arena *arena;
    uint32_t argc;
    const struct slice *sent;
    bool may_share;
    struct slice *argv; /* the new arguments, in the arena; NULL: nothing is attached */
    size_t code_bytes;
    struct catalog_calls calls;
};
/* `call` lies in `sent`.  `found` NULL attaches the fact that there is no code.  `revision` may be
 * NULL: the call then runs this code whatever has changed. */
void catalog_attach(struct catalog_attaching *to, const struct call *call,
                    const struct catalog_function *found, const uint64_t *revision);

/* The first argument of a call that joins a transaction: without its code, in the arena, if an
 * earlier call has that. */
struct slice catalog_share(struct catalog_calls *calls, const struct call *call,
                           struct arena *arena);

/* The first names that a request calls, so that the catalog is asked for each of them once. */
struct catalog_names {
    uint32_t count;
    const struct command *commands[CATALOG_SHARED_MAX + 1];
    struct catalog_function found[CATALOG_SHARED_MAX + 1];
};
/* *out is the place for the call's code.  True: no earlier call has got that place. */
bool catalog_names_add(struct catalog_names *names, const struct call *call,
                       struct catalog_function **out);
