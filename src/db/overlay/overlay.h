/*
 * overlay.h — what a command in effects mode has done so far, over what is there.
 *
 *   overlay.c        finding and changing keys
 *   overlay_keys.c   counting, walking, emptying and swapping databases
 *   overlay_log.c    from all that to effects
 *   drafts.c         the large values among them
 *
 * Each key that was changed has a *note*, and its value stands in the *layer* of its partition, a
 * kv of its own (one table for all is no faster, and cannot be scanned by partition).  A key
 * without a note is what the keyspace says, unless its database was emptied.  Large values share
 * their memory with the keyspace, which must not change until they are gone.  While entries are
 * under way, "the keyspace" is what they will make of it (unapplied.h).
 *
 * The overlay grows only while the node has room (db/room.h): for what the data grows by, and
 * to build the values a second time when their effects are applied.
 *
 * Nothing here costs by the size of the keyspace or of a value, and all tables stay for the next
 * use.
 *
 * Read next: db/effect.h.
 */
#pragma once

#include "base/arena.h"
#include "base/database.h"
#include "db/db.h"
#include "db/effect.h"

struct note {
    struct slice key; /* in the arena */
    uint64_t hash;
    const struct kv_entry
        *stored; /* the keyspace's, whatever its expiry and seal; NULL: none, or cold */
    const struct kv_entry *origin; /* the partition's entry that its value is most like; or NULL */
    const struct kv_entry *entry;  /* its own, after effects_finish; NULL: it is deleted */
    uint64_t bytes;                /* that it takes and does not share, trees aside */
    struct writer writer;          /* of all its changes */
    uint32_t partition;
    uint32_t next;   /* of the same partition: its place plus one; 0: none */
    bool is_touched; /* WATCH sees it: more than the groups of a stream has changed */
};

struct layer {
    struct kv *kv;        /* owned; NULL until it is needed */
    uint32_t first, last; /* notes: their places plus one */
    uint64_t data_bytes;  /* of `kv`, as they were last counted */
    uint64_t gone_bytes;  /* of the keyspace's entries that it replaces or removes */
    uint32_t cleared;     /* a bit for each database that was emptied */
    bool is_used;
    uint32_t hidden[DATABASE_CATALOG + 1]; /* the keyspace's entries that have a note */
};

enum {
    ALL_DATABASES = (1 << DATABASES) - 1,
    OVERLAY_NOTES_KEPT = 4096, /* tables for more are not kept for the next use */
};

struct overlay {
    struct kv *trees;       /* owned: the heap of all layers, since a value moves between them */
    struct stale_pin *pins; /* owned: sorted sets are swept even while their keys are locked */
    struct note *notes;     /* owned */
    uint32_t count, capacity;
    uint32_t *index; /* owned: 2 * capacity places of notes, plus one, by hash */
    struct arena arena;
    uint64_t bytes;                  /* of all notes */
    uint64_t data_bytes, gone_bytes; /* of all layers */
    uint16_t *used;                  /* owned: the partitions whose layer is */
    uint32_t used_count;
    /* What EVALSHA has last found in the keyspace (catalog/catalog.c); size 0: nothing. */
    struct {
        struct slice body;
        char sha[CATALOG_SHA_DIGITS];
    } script;
    uint32_t partitions;
    struct layer layers[];
};

/* NULL: nothing was done to the partition. */
static inline const struct layer *layer_look(const struct effects *effects, uint32_t partition)
{
    const struct overlay *overlay = effects->overlay;
    bool is_used = overlay != NULL && overlay->layers[partition].is_used;
    return is_used ? &overlay->layers[partition] : NULL;
}

static inline bool layer_is_cleared(const struct layer *layer, uint32_t database)
{
    return (layer->cleared >> database & 1) != 0;
}

/* The note at a place plus one; NULL for 0.  Valid until the next one is made. */
static inline struct note *note_at(const struct overlay *overlay, uint32_t place)
{
    return place == 0 ? NULL : &overlay->notes[place - 1];
}

/* Fetches the memory that reading and changing up to KV_PREFETCH_MAX keys is going to need. */
void layers_prefetch(const struct effects *effects, const struct slice *keys, uint32_t count);
/* For a change. */
struct layer *layer_use(struct effects *effects, uint32_t partition);
/* NULL: the key has none. */
struct note *note_find(const struct overlay *overlay, struct slice key, uint64_t hash);
/* So many bytes more of the partition's data are going to go. */
void layer_count_gone(struct effects *effects, uint32_t partition, uint64_t bytes);
/* The key is gone. */
void note_delete(struct overlay *overlay, struct note *note);
/* The partition's entry that the value of an entry, its own or the overlay's, is most like. */
const struct kv_entry *overlay_origin(const struct effects *effects, uint32_t partition,
                                      const struct kv_entry *entry);
/* effects_put_copy of a value with this origin. */
void overlay_put_copy(struct effects *effects, struct effects_key key, const struct kv_entry *from,
                      const struct kv_entry *origin, uint64_t expire_ms);
/* The memory of its keys and values. */
uint64_t overlay_held_bytes(const struct overlay *overlay);
/* The request gets room_refusal, and nothing of the overlay is logged. */
void overlay_refuse_for_room(struct effects *effects);
/* Forgets all keys, and lets go of what they share with the keyspace. */
void overlay_release(struct effects *effects);
/* The same, and the caller gets the kv in whose heap the trees have lived. */
struct kv *overlay_give_trees(struct effects *effects);
