/*
 * stream_references.h — what happens to the groups' pending entries when entries are removed.
 *
 *   KEEPREF   nothing: they stay pending
 *   DELREF    they go, too
 *   ACKED     only entries are removed that every group has read and acknowledged
 */
#pragma once

#include "types/stream/stream_request.h"

enum references { REFERENCES_UNSAID, REFERENCES_KEEP, REFERENCES_DELETE, REFERENCES_ACKED };

/* What argv[at] says. */
enum references args_references(const struct command_ctx *ctx, uint32_t at);

/* All groups of a stream, for while it changes. */
struct groups {
    struct stream_group *at; /* owned */
    uint64_t count;
};
struct groups groups_of(const struct items_large *stream);
/* Whether all have got this far. */
bool groups_have_read(const struct groups *groups, struct stream_id id);
bool groups_have_pending(const struct items_large *stream, const struct groups *groups,
                         struct stream_id id);
void groups_forget(struct items_large *stream, const struct groups *groups, struct stream_id id);
/* The same for the first `count` entries, which are about to be trimmed. */
void groups_forget_first(struct items_large *stream, const struct groups *groups, uint64_t count);
