/*
 * redis_command_writer.h — writes changes of keys as Redis commands in RESP, key by key, with
 * SELECTs where the database changes.
 *
 * The commands are meant for a copy of the data, such as a Redis replica.  A command stays open for
 * more arguments until the next one begins, or until emit_close.
 */
#pragma once

#include "base/buffer.h"
#include "storage/values/items_large_value.h"

/* A tool builds a large value under a name with this prefix, and then renames it. */
#define UNFINISHED_KEY_PREFIX "minidb-cli:unfinished:"

struct emitter {
    /* The buffer that receives the commands.  The caller owns it. */
    struct buffer *out;
    /* The size that `out` must not exceed. */
    size_t size_max;
    /* The number of commands written so far. */
    uint32_t count;
    /* The database that is selected at the receiver after the commands so far. */
    uint32_t selected;
    /* True if an argument had to be left out, which makes the written commands unusable. */
    bool is_lost;
    /* An optional callback that runs after each command.  It may empty `out` or set is_lost. */
    void (*on_command)(struct emitter *emitter);
    /* A string longer than this is written in chunks of this size.  With 0, strings are always
     * written whole. */
    size_t piece_bytes;

    /* The change of the key that is being written.  It is set only if the key had a value
     * before. */
    const struct key_change *change;
    /* True if the old and the new value are large collections that share their unchanged tree
     * nodes. */
    bool is_edit;
    uint64_t now_ms;
    /* A number that no client can predict, used to make unique placeholder elements in the commands
     * that edit a list. */
    uint64_t nonce;
    uint8_t cluster_version;

    /* The key that the commands are about, without its database prefix.  The emitter does not own
     * the bytes. */
    struct slice key;
    uint32_t database;
    /* The expiry that the key has at the receiver after the commands so far. */
    uint64_t expire_ms;

    /* The name of the command that is still open for arguments, or NULL if none is. */
    const char *name;
    /* The offset in `out` at which the open command begins. */
    size_t begun;
    uint32_t words;
};

/* Writes the commands that turn `before` into `after` under the emitter's key.  Both have the same
 * type; `before` is NULL if the receiver lacks the key.  Returns false, having written nothing, if
 * the value has to be rebuilt from scratch.  If the commands delete or empty the key on the way,
 * out->expire_ms reflects that. */
typedef bool emit_fn(const struct items *before, const struct items *after, struct emitter *out);
emit_fn string_emit, list_emit, members_emit, stream_emit;
/* Writes the commands for emitter->change, which must be a partial overwrite of a string
 * (CHANGE_BY_PART). */
void string_emit_part(struct emitter *emitter);
/* Returns false if string_emit writes the same commands for this value regardless of the key's old
 * value. */
bool string_may_be_patched(struct slice value);

/* Returns true if a key's old and new collection, which share no memory, are small enough to be
 * compared element by element. */
static inline bool emit_may_compare(const struct items *before, const struct items *after)
{
    enum { COMPARED_ITEMS_MAX = 1024 };
    return items_count(before) <= ITEMS_SMALL_MAX && items_count(after) <= COMPARED_ITEMS_MAX;
}

/* Makes `key`, in its stored form with the database prefix, the key of the following commands.
 * `expire_ms` is the expiry that it has at the receiver. */
void emit_select_key(struct emitter *emitter, struct slice key, uint64_t expire_ms);
/* Returns true if `bytes` more fit into the output.  Otherwise it sets is_lost. */
bool emit_has_room(struct emitter *emitter, uint64_t bytes);

/* These begin a command of the form `name`, `name key` and `name subcommand key`, respectively. */
void emit_keyless(struct emitter *emitter, const char *name);
void emit_command(struct emitter *emitter, const char *name);
void emit_subcommand(struct emitter *emitter, const char *name, const char *subcommand);
/* Begins the command `name key`, unless such a command is open and has room for one more item.
 * Returns true if it began a new command. */
bool emit_batch(struct emitter *emitter, const char *name);
bool emit_is_full(const struct emitter *emitter);

void emit_word(struct emitter *emitter, struct slice word);
/* Begins an argument of `size` bytes, which the caller then appends to `out`.  Returns false if the
 * argument does not fit. */
[[nodiscard]] bool emit_word_begin(struct emitter *emitter, uint64_t size);
void emit_word_end(struct emitter *emitter);
void emit_text(struct emitter *emitter, const char *word);
void emit_number(struct emitter *emitter, int64_t number);
void emit_close(struct emitter *emitter);

/* Writes a SELECT command, unless the database is already selected.  emit_expiry, too, writes
 * nothing if nothing would change. */
void emit_select(struct emitter *emitter, uint32_t database);
/* Writes a redundant SELECT as a marker: it tells the reader that the following DELs in this key's
 * database belong to a flush. */
void emit_flush_mark(struct emitter *emitter);
void emit_expiry(struct emitter *emitter, uint64_t expire_ms);
void emit_delete(struct emitter *emitter);
/* Writes `SET key value` on a fast path that needs no emit_select_key.  The key's database must be
 * selected, and no command may be open. */
void emit_plain_set(struct emitter *emitter, struct slice key, struct slice value);
