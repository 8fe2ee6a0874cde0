/*
 * preparsed.h — long arguments that were parsed before their command runs.
 *
 * A command runs at once, so parsing many megabytes in it would hold up the node.  If its row names
 * a `preparse`, the leader calls that for each long argument while the request is queued, in slices
 * (request/exec/leader/preparser.h).  That only saves time: where a command finds no result, as in
 * a script, it parses the argument itself.
 */
#pragma once

#include "db/context.h"
#include "db/effect.h"

/* Stands at the beginning of a result, which serves every run of its request. */
struct preparsed {
    void (*release)(struct preparsed *preparsed);
    /* The part of the work that depends on stored data, which may change at each pause; or NULL. */
    void (*finish)(struct preparsed *preparsed, const struct keyspace *keyspace);
    const char *argument; /* where that lies */
    struct preparsed *next;
};

enum { PREPARSED_BYTES_MIN = 64 << 10 };

/* Of argv[at]; NULL: there is none. */
static inline const struct preparsed *preparsed_find(const struct command_ctx *ctx, uint32_t at)
{
    if (LIKELY(ctx->argv[at].size < PREPARSED_BYTES_MIN) || ctx->effects == NULL) {
        return NULL;
    }
    const struct preparsed *found = ctx->effects->preparsed;
    while (found != NULL && found->argument != ctx->argv[at].data) {
        found = found->next;
    }
    return found;
}
