/*
 * emit.h — writes commands about one key after another in RESP, with the SELECTs between them.
 *
 * A command stays open for more words until the next one begins, or until emit_close.
 */
#pragma once

#include "base/buffer.h"
#include "storage/values/items_large.h"

struct emitter {
    struct buffer *out; /* borrowed */
    size_t size_max;    /* of `out` */
    uint32_t count;     /* of the commands */
    uint32_t selected;  /* the copy's database */
    bool is_lost;       /* a word was left out, and the commands are good for nothing */
    /* Is called after each command, and may empty `out` or set is_lost; or NULL. */
    void (*on_command)(struct emitter *emitter);
    size_t piece_bytes; /* a longer string is written in such pieces; 0: whole */

    /* Where there is a value before: */
    const struct key_change *change;
    bool is_edit; /* the two are large, and share the nodes that are the same */
    uint64_t now_ms;
    uint64_t nonce; /* a number that no client can foresee */
    uint8_t cluster_version;

    struct slice key; /* borrowed; without the mark of its database */
    uint32_t database;
    uint64_t expire_ms; /* that the key has in the copy by now */

    const char *name; /* of the open command; NULL: there is none */
    size_t begun;     /* where it stands in `out` */
    uint32_t words;
};

/* Writes the commands that make `after` of `before`, which has the same type, under the emitter's
 * key.  False: nothing was written, and the value has to be made anew.  `before` NULL: the copy
 * lacks the key.  If the key is deleted or emptied on the way, out->expire_ms says so. */
typedef bool emit_fn(const struct items *before, const struct items *after, struct emitter *out);
emit_fn string_emit, list_emit, members_emit, stream_emit;
/* Writes emitter->change, which is CHANGE_BY_PART. */
void string_emit_part(struct emitter *emitter);
/* False: string_emit writes the same for this value, whatever was there before. */
bool string_may_be_patched(struct slice value);

/* Whether two collections that share nothing are small enough to be compared. */
static inline bool emit_may_compare(const struct items *before, const struct items *after)
{
    enum { COMPARED_ITEMS_MAX = 1024 };
    return items_count(before) <= ITEMS_SMALL_MAX && items_count(after) <= COMPARED_ITEMS_MAX;
}

/* The following commands are about this stored key, which has this expiry in the copy. */
void emit_about(struct emitter *emitter, struct slice key, uint64_t expire_ms);
/* Whether so many bytes may follow.  If not, is_lost is set. */
bool emit_has_room(struct emitter *emitter, uint64_t bytes);

/* Begin a command: `name`, `name key` and `name subcommand key`. */
void emit_keyless(struct emitter *emitter, const char *name);
void emit_command(struct emitter *emitter, const char *name);
void emit_subcommand(struct emitter *emitter, const char *name, const char *subcommand);
/* Begins `name key`, unless such a command is open and has room for one more item.  True: begun. */
bool emit_batch(struct emitter *emitter, const char *name);
bool emit_is_full(const struct emitter *emitter);

void emit_word(struct emitter *emitter, struct slice word);
/* A word of so many bytes, which the caller appends to `out`.  False: there is no room for it. */
MUST_USE bool emit_word_begin(struct emitter *emitter, uint64_t size);
void emit_word_end(struct emitter *emitter);
void emit_text(struct emitter *emitter, const char *word);
void emit_number(struct emitter *emitter, int64_t number);
void emit_close(struct emitter *emitter);

/* Whole commands.  emit_select and emit_expiry write nothing if nothing would change. */
void emit_select(struct emitter *emitter, uint32_t database);
/* A SELECT that changes nothing: the DELs of this key's database that follow are of a flush. */
void emit_flush_mark(struct emitter *emitter);
void emit_expiry(struct emitter *emitter, uint64_t expire_ms);
void emit_delete(struct emitter *emitter);
/* The fast path: it needs no emit_about, but the key's database selected and no command open. */
void emit_plain_set(struct emitter *emitter, struct slice key, struct slice value);
