/*
 * db.h — the one way in which commands touch data.
 *
 * A data command runs in one of three ways, and its function cannot tell which:
 *
 *   read     now, against what has been applied
 *   apply    a write: `prepare` checked it and made it deterministic, the log took it, and now it
 *            runs on every replica with the entry's time, seed and index
 *   effects  a script, or a conditional write over several partitions (RENAME a b): it runs on one
 *            node, over an overlay that shows all earlier writes; its puts and deletes are
 *            collected and logged instead.  A run may be thrown away and repeated before that.
 *
 * To make that true, data commands touch the keyspace only through the db_ functions below.
 */
#pragma once

#include "db/context.h"
#include "storage/values/items.h"

/* Keys and fields that expire by this time are gone. */
static inline uint64_t db_expired_ms(const struct command_ctx *ctx)
{
    return UNLIKELY(ctx->keeps_expired) ? 0 : ctx->now_ms;
}

/* Returns the seed from which the command is about to choose something by chance. */
uint64_t db_draw(const struct command_ctx *ctx);
/* An entry to read.  NULL when missing or expired.  Counts a hit or a miss in reads. */
const struct kv_entry *db_read(struct command_ctx *ctx, struct slice key);
/* The same without counting (writes looking at what was there). */
const struct kv_entry *db_peek(struct command_ctx *ctx, struct slice key);
/* The same, and a cache does not count it as a use (OBJECT). */
const struct kv_entry *db_look(const struct command_ctx *ctx, struct slice key);
/* As db_peek and db_look, for who needs no value: the entry may be a stub (storage/kv/kv_store.h),
 * and no disk is read.  partition/tier/wants.c lists the commands that ask for no more. */
const struct kv_entry *db_peek_head(struct command_ctx *ctx, struct slice key);
const struct kv_entry *db_look_head(const struct command_ctx *ctx, struct slice key);
/* As db_look_head, but it counts a hit or a miss (EXISTS, TTL). */
const struct kv_entry *db_ask(struct command_ctx *ctx, struct slice key);
/* Seconds since the key's entry was used on this node. */
uint64_t db_idle_s(const struct command_ctx *ctx, struct slice key, const struct kv_entry *entry);
/* The version that clients see of a key whose entry this is; 0 without one. */
uint64_t db_version(const struct command_ctx *ctx, struct slice key, const struct kv_entry *entry);
/* Likewise of the keys that are written from the log; else 0. */
uint64_t db_logged_version(const struct command_ctx *ctx);
/* Answers the version that the key gets from this write.  An overlay may not know it. */
bool db_knows_new_version(const struct command_ctx *ctx);
void db_reply_new_version(struct command_ctx *ctx, struct slice key);
void db_put(struct command_ctx *ctx, struct slice key, struct slice value, uint64_t expire_ms);
/* The same without an expiry, for a command that has not looked at the key: it is used. */
void db_replace(struct command_ctx *ctx, struct slice key, struct slice value);
void db_put_raw(struct command_ctx *ctx, struct slice key, struct slice value, uint64_t expire_ms);
/* Writes over part of a string, with zeros up to there; a missing one is empty.  The expiry stays.
 * The key holds no other type. */
void db_overwrite(struct command_ctx *ctx, struct slice key, size_t offset, struct slice part);
bool db_set_expiry(struct command_ctx *ctx, struct slice key, uint64_t expire_ms);
/* True when a live entry was removed. */
bool db_delete(struct command_ctx *ctx, struct slice key);
/* Removes everything a partition holds. */
void db_clear(struct command_ctx *ctx, uint32_t partition);
/* Removes all keys of one database. */
void db_clear_database(struct command_ctx *ctx, uint32_t database);

/* ── collections ─────────────────────────────────────────────────────────────────────────────── */

/* Whether an entry holds this type, or is none.  False: WRONGTYPE was answered. */
MUST_USE bool db_has_type(struct command_ctx *ctx, const struct kv_entry *entry, enum kv_type type);
/* The same of the target of a move, which does not matter if there is no source.  Neither key has
 * to be here (overlay/remote.h). */
MUST_USE bool db_may_move(struct command_ctx *ctx, struct slice from, struct slice to,
                          enum kv_type type);
/* The text of a string, an empty one when there is no entry.  False: WRONGTYPE was answered. */
MUST_USE bool db_text(struct command_ctx *ctx, const struct kv_entry *entry,
                      struct kv_scratch *scratch, struct slice *out_text);
/* The same for a command that needs its size, or a part of it (kv_entry_check_part). */
MUST_USE bool db_text_unchecked(struct command_ctx *ctx, const struct kv_entry *entry,
                                struct kv_scratch *scratch, struct slice *out_text);
/* Opens the collection under a key for reading, an empty one when the key is missing.  False: the
 * key holds another type, and WRONGTYPE was answered.  Counts a hit or a miss.  Valid until the
 * next change of a key. */
MUST_USE bool db_items(struct command_ctx *ctx, struct slice key, enum kv_type type,
                       struct items *out_items);
/* The same for changing it.  db_items_end must follow; one at a time may be open. */
MUST_USE bool db_items_edit(struct command_ctx *ctx, struct slice key, enum kv_type type,
                            struct items *out_items);
/* An empty one, which replaces whatever the key holds when it ends (SINTERSTORE, RESTORE). */
void db_items_new(struct command_ctx *ctx, struct slice key, enum kv_type type,
                  struct items *out_items);
/* Writes what was changed under the key; an empty collection removes the key.  The expiry stays
 * (db_items_new: none; set items->expire_ms before). */
void db_items_end(struct command_ctx *ctx, struct slice key, struct items *items);
/* Puts what an entry holds under another key, or under its own with another expiry. */
void db_put_copy(struct command_ctx *ctx, struct slice key, const struct kv_entry *from,
                 uint64_t expire_ms);
/* Gives the entry of the key `from` another key. */
void db_move(struct command_ctx *ctx, struct slice from, struct slice to,
             const struct kv_entry *entry);
