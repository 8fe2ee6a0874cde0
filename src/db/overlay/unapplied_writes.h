/*
 * unapplied_writes.h — a table of the keys written by log entries that are logged but not applied
 * yet.
 *
 * With this table between it and the keyspace, an overlay sees the state after those entries:
 *
 *   a key written by effects      has the value that their overlay left, or a tombstone
 *   a key written by a command    is unknown, since the command runs only when it is applied
 *   any other key                 has its value in the keyspace
 *
 * Each record has the position of its entry in the log, and is valid until that entry is applied.
 * The table only grows, until it is cleared as a whole.
 *
 * A large collection in the table shares tree nodes with collections of the keyspace, which keep
 * changing.  So the table pins those collections as they were, and each node is freed by the heap
 * that it is accounted to.
 *
 * Read next: partition/speculative_execution.h.
 */
#pragma once

#include "db/effect.h"

struct unapplied;

struct unapplied *unapplied_new(void);
/* Frees the table of unapplied writes, which must happen before the keyspace is freed.  No
 * request's overlay may be reading through the table when it is freed or cleared. */
void unapplied_free(struct unapplied *table);
void unapplied_clear(struct unapplied *table);
/* Tells the table of unapplied writes that the log entries up to `position` are applied, so that
 * their keys are read from the keyspace again. */
void unapplied_set_applied(struct unapplied *table, uint64_t position);

/* Records that the log entry at `position` writes the key, with a result that is unknown until it
 * is applied.  Returns false if the table of unapplied writes is full and has to be cleared. */
[[nodiscard]] bool unapplied_add_unknown(struct unapplied *table, uint64_t hash, uint64_t position);
/* Takes over the values that a request has written, once its write set (`effects`) is encoded and
 * logged at `position`.  `version_of` gives their version in each partition.  Returns false if they
 * cannot be kept; `table` then has to be cleared. */
[[nodiscard]] bool unapplied_add_effects(struct unapplied *table, struct effects *effects,
                                         uint64_t position, effects_version_fn *version_of,
                                         const void *context);
/* Returns true if unapplied_add_effects can keep a request's written values: its write set is small
 * enough, and changes only individual keys. */
bool unapplied_may_take(const struct effects *effects);

enum unapplied_state { UNAPPLIED_NOTHING, UNAPPLIED_KNOWN, UNAPPLIED_UNKNOWN };

/* Looks the key up among the unapplied writes.  With UNAPPLIED_KNOWN, *out_entry is the key's
 * entry, even if expired, or NULL if the key is deleted. */
enum unapplied_state unapplied_find(const struct unapplied *table, struct slice key, uint64_t hash,
                                    const struct kv_entry **out_entry);
