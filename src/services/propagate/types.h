/*
 * types.h — for each type, the commands that make one value of another.
 *
 * They are about the emitter's key.  Where they delete or empty it on the way, the emitter's
 * expire_ms says so, and the caller restores the expiry.  No collection here is empty.
 */
#pragma once

#include "db/emit.h"
#include "storage/values/items_large.h"

/* ── strings.c ───────────────────────────────────────────────────────────────────────────────── */

/* `old`: the string that the copy has; NULL: it has none, but perhaps another type. */
void propagate_string(struct emitter *emitter, const struct kv_entry *old, struct slice value,
                      uint64_t expire_ms);
/* As kv_write; `old` NULL: the copy lacks the key. */
void propagate_string_part(struct emitter *emitter, const struct kv_entry *old, size_t offset,
                           struct slice part);

/* ── members.c: hashes, sets and sorted sets ─────────────────────────────────────────────────── */

void propagate_members_new(struct emitter *emitter, const struct items *after);
/* `before` has at most ITEMS_SMALL_MAX items. */
void propagate_members_replaced(struct emitter *emitter, const struct items *before,
                                const struct items *after, uint64_t now_ms);
/* Of a sorted set, `before` needs only its tree `ranked`. */
void propagate_members_edited(struct emitter *emitter, const struct items_large *before,
                              const struct items_large *after, uint64_t now_ms);

/* ── lists.c ─────────────────────────────────────────────────────────────────────────────────── */

struct hunks;

void propagate_list_new(struct emitter *emitter, const struct items *after);
/* `hunks`: after hunks_finish.  `nonce`: a number that no client can foresee. */
void propagate_list_changed(struct emitter *emitter, const struct items *before,
                            const struct items *after, const struct hunks *hunks, uint64_t nonce);

/* ── streams.c ───────────────────────────────────────────────────────────────────────────────── */

void propagate_stream_new(struct emitter *emitter, const struct items_large *after);
void propagate_stream_edited(struct emitter *emitter, const struct items_large *before,
                             const struct items_large *after, bool has_xnack);

/* ── libraries.c ─────────────────────────────────────────────────────────────────────────────── */

/* The entries of CATALOG_LIBRARIES; NULL: there are no libraries. */
void propagate_libraries(struct emitter *emitter, const struct kv_entry *before,
                         const struct kv_entry *after);
