/*
 * unapplied.h — the keys that are written by entries which are logged, but not applied yet.
 *
 * With this table between it and the keyspace, an overlay sees what the log will have made of them:
 *
 *   a key written by effects      has the value that their overlay left, or a tombstone
 *   a key written by a command    is unknown, since the command runs only when it is applied
 *   any other key                 is what the keyspace says
 *
 * Each record has the position of its entry in the log, and counts until that is applied.  The
 * table only grows, until it is cleared as a whole.
 *
 * A large collection here shares nodes with the keyspace's, which goes on changing.  So the table
 * pins those collections as they were, and each node is freed by the heap that has counted it.
 *
 * Read next: partition/speculation.h.
 */
#pragma once

#include "db/effect.h"

struct unapplied;

struct unapplied *unapplied_new(void);
/* Before the keyspace is freed.  For this and the next, no overlay may be using the table. */
void unapplied_free(struct unapplied *table);
void unapplied_clear(struct unapplied *table);
/* Entries up to this position are in the keyspace. */
void unapplied_set_applied(struct unapplied *table, uint64_t position);

/* The entry at this position writes the key in a way that is not known.  False: the table is full,
 * and has to be cleared. */
MUST_USE bool unapplied_add_unknown(struct unapplied *table, uint64_t hash, uint64_t position);
/* After effects_finish, and when the effects have been logged at this position: takes over the
 * values of their overlay, with the versions that the function gives for each partition.  False:
 * they cannot be kept, and the table has to be cleared. */
MUST_USE bool unapplied_add_effects(struct unapplied *table, struct effects *effects,
                                    uint64_t position, effects_version_fn *version_of,
                                    const void *context);
/* Whether the overlay is small enough for that, and has changed only single keys. */
bool unapplied_may_take(const struct effects *effects);

enum unapplied_state { UNAPPLIED_NOTHING, UNAPPLIED_KNOWN, UNAPPLIED_UNKNOWN };

/* With UNAPPLIED_KNOWN *out_entry is the key's entry, whatever its expiry; NULL: it is deleted. */
enum unapplied_state unapplied_find(const struct unapplied *table, struct slice key, uint64_t hash,
                                    const struct kv_entry **out_entry);
