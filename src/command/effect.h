/*
 * effect.h — resulting values instead of commands: the body of ENTRY_EFFECT.
 *
 * A list of operations on keys of one partition: u8 kind (PUT, PUT_RAW, DELETE, EXPIRY, CLEAR),
 * varint key size, key, then for puts varint expiry and varint size, value; for EXPIRY the expiry.
 * ITEMS and MORE_ITEMS put a collection: varint expiry, u8 type (128: it is a large one), varint
 * size, packed text (packed.h); a large one takes as many as it needs, one behind the
 * other.  CHANGE_ITEMS says in the same way what to change of a large one that there is
 * (storage/collections/items_change.h), so that a command costs what it does and not what is there.
 * EVICT is a DELETE for want of memory.  EVICT_VOLATILE (DELETE_VOLATILE before version 0.3) spares
 * a key that has no expiry by then.  All others are applied unconditionally.
 * An ANSWER (no key, varint size, a reply in RESP3) stands first, in the one entry that names the
 * request's origin: what the partition's session is to remember.  MESSAGES (no key, varint size,
 * events as push/push.h has them) stands last in the last part, and changes nothing.
 *
 * CLEAR empties the partition.  Right behind a DELETE of the mark of database 0, which is no key
 * (base/database.h), it spares the other databases; programs without databases take both words.
 * CLEAR_DATABASE (as key the mark, u8 bits, varint part) removes the keys of one database whose
 * hash begins with these bits.
 *
 * They are the difference between before and after.  While a command runs in effects mode nothing
 * is changed: what it does is kept here, over what is there, and the command reads it back.  When
 * it is done effects_finish says for each partition how it becomes what the command has seen.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"
#include "storage/collections/items.h"
#include "storage/kv/keyspace.h"

/* Begins with `keyspace` alone. */
struct effects {
    const struct keyspace *keyspace; /* what was there; borrowed */
    struct {
        uint32_t first, count; /* 0: all */
    } range;                   /* the partitions that may be looked at or changed */
    bool is_outside;           /* another one was asked for: nothing of this may be logged */
    bool is_abandoned;      /* set by the command: its reply counts, what it did is to be dropped */
    struct kv *changed;     /* owned: keys as they will be; NULL: none */
    struct kv *gone;        /* owned: keys that will not be there; NULL: none */
    bool is_too_large;      /* something had to be left out */
    uint64_t steps;         /* numbers what was done: the version of entries in both */
    uint64_t *cleared;      /* owned, by partition: the step that emptied it; NULL: none */
    struct buffer messages; /* owned: what was published, in order (push/push.h) */
    struct effects_part {
        uint32_t partition;
        struct buffer body;
    } * parts; /* owned; after effects_finish */
    uint32_t count, capacity;
    uint16_t *part_of; /* owned: place in `parts` plus one, by partition; NULL until first use */
};

void effects_deinit(struct effects *effects);
/* Forgets all, also the range, for the next use; `effects` may be all zeros. */
void effects_reset(struct effects *effects, const struct keyspace *keyspace);
/* False: the partition is out of range, and is_outside has been set. */
bool effects_reach(struct effects *effects, uint32_t partition);
/* Nothing was done so far. */
static inline bool effects_are_none(const struct effects *effects)
{
    return effects->steps == 0;
}
/* The key as it is by now; NULL: missing, or expired at now_ms. */
const struct kv_entry *effects_find(struct effects *effects, uint32_t partition, struct slice key,
                                    uint64_t hash, uint64_t now_ms);
/* `value` may point into what effects_find returned. */
void effects_put(struct effects *effects, struct slice key, uint64_t hash, struct slice value,
                 uint64_t expire_ms, bool raw);
/* The same for a collection: `items` is left without it. */
void effects_put_items(struct effects *effects, struct slice key, uint64_t hash,
                       struct items *items);
/* Where the trees of such a collection live. */
struct tree_heap *effects_heap(struct effects *effects);
void effects_delete(struct effects *effects, struct slice key, uint64_t hash);
void effects_clear(struct effects *effects, uint32_t partition);
/* Deletes all keys of one database. */
void effects_clear_database(struct effects *effects, uint32_t database);
/* Before effects_finish: the partition remembers this answer. */
void effects_answer(struct effects *effects, uint32_t partition, struct slice resp);
/* Makes `parts`, one for each partition that changes.  False: they are too large for the log. */
MUST_USE bool effects_finish(struct effects *effects);

/* One more effect at the end of a body. */
void effect_append_put(struct buffer *body, struct slice key, struct slice value,
                       uint64_t expire_ms, bool raw);
void effect_append_delete(struct buffer *body, struct slice key);
void effect_append_evict(struct buffer *body, struct slice key, bool only_volatile,
                         uint8_t cluster_version);
void effect_append_clear(struct buffer *body);
/* As kv_clear_database.  A partition that holds database 0 alone is emptied whole, in words that
 * programs without databases understand. */
void effect_append_clear_database(struct buffer *body, const struct kv *kv, uint32_t database,
                                  uint32_t part, uint32_t bits);
/* The answer in an ENTRY_EFFECT body; size 0: there is none. */
struct slice effects_read_answer(struct slice body);
/* Applies an ENTRY_EFFECT body to its partition; false when malformed (nothing more is applied
 * behind the bad place: callers treat it as a fatal inconsistency). */
bool effects_apply(struct kv *kv, struct slice body, uint64_t version);
