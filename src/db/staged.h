/*
 * staged.h — effects that are logged ahead of the entry that applies them.
 *
 * Both a change that is too large for one entry (partition/pieces.h) and a prepared transaction
 * (prepared.h) stage their effects as a draft, like a long string (overlay/drafts.h).  Each replica
 * builds it under a hidden key, and later applies the effects, or drops them.
 *
 * Long effects take several drafts, which are joined and freed before they are applied, so that the
 * new values can have their memory.  The last four bytes of their keys number them.  The pieces and
 * chunks of cluster version 0.3 (staged_0_3.h) are such a series too.
 */
#pragma once

#include "db/effect_internal.h"

/* How many drafts effects of this size take. */
uint32_t staged_count(size_t size);
/* Appends what stages about `budget` bytes of the effects, from `done` on.  Returns how many are
 * done then. */
size_t staged_append(struct buffer *body, struct effect_draft first, struct slice effects,
                     size_t done, size_t budget);
/* The bytes of those drafts that the partition holds. */
size_t staged_size(const struct kv *kv, struct slice first, uint32_t count);

/* Effects that were taken out of their partition.  Zeroed, it is empty. */
struct staged {
    struct slice effects;   /* in one of the following */
    struct kv_block *block; /* a share of their one long draft; or NULL */
    struct buffer copy;     /* owned */
};

/* Removes the drafts.  False, with a broken seal counted: one is missing or damaged. */
MUST_USE bool staged_take(struct kv *kv, struct slice first, uint32_t count, struct staged *out);
void staged_drop(struct kv *kv, struct slice first, uint32_t count);
void staged_free(struct staged *staged);
