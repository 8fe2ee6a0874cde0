/*
 * changes.h — the one place where upper layers learn that keys change.
 *
 * Whoever applies a committed entry to a partition does so between keyspace_apply_begin and
 * keyspace_apply_end (keyspace.h).  Meanwhile the partition's kv reports each change to the
 * keyspace's listeners, whichever command, effect or expiry makes it.  The overlay of effects mode
 * is outside such a pair and reports nothing; recovery reports only CHANGE_REPLACED.
 *
 * A listener is called in the middle of the change, perhaps several times for one key.  It may
 * look at other keys of the partition, but neither changes any, nor adds or removes listeners.
 */
#pragma once

#include "base/slice.h"

#include <stdbool.h>
#include <stdint.h>

struct effects;
struct items;
struct kv_block;

enum change_kind {
    CHANGE_WRITTEN, /* created, or its value or expiry has changed; fields of it have expired */
    CHANGE_DELETED,
    CHANGE_EXPIRED,
    CHANGE_EVICTED,  /* before cluster version 0.3 that is CHANGE_DELETED */
    CHANGE_FLUSHED,  /* no key: those of `database` from `hash` to `last_hash` are about to go */
    CHANGE_REPLACED, /* no key: any key of the partition may be different (snapshot, repair) */
};

/* How a key is written. */
enum change_way {
    CHANGE_BY_PUT,
    CHANGE_BY_EDIT,   /* of a large value in place; the only change that is reported afterwards */
    CHANGE_BY_PART,   /* of a string, by kv_write */
    CHANGE_BY_EXPIRY, /* the value stays */
};

enum { CHANGE_ALL_DATABASES = UINT8_MAX };

struct key_change {
    enum change_kind kind;
    enum change_way way;
    uint32_t partition;
    uint32_t database; /* the key's; without a key it may be CHANGE_ALL_DATABASES */
    struct slice key;  /* with the mark of its database (base/database.h); only for this call */
    uint64_t hash;     /* keyspace_hash of the key */
    uint64_t version;  /* of the entry that is applied; CHANGE_REPLACED: 0 */
    const struct kv_entry *entry; /* as it is stored, expired or not; NULL: there is none */
    union {
        const struct kv_entry_plan *plan;
        const struct change_edit *edit;
        const struct change_part *part;
        uint64_t expire_ms;
        uint64_t last_hash;
    };
};

struct change_part {
    size_t offset;
    struct slice text;
    bool is_anew; /* the string counts as empty: it is missing, or has expired */
};

/* The value, for a listener that wants values.  A string is `text`, which before the change is
 * unchecked (kv_entry_check_part).  Before: `entry` is not NULL.  After: of a put or an edit. */
void change_before(const struct key_change *change, struct items *out);
void change_after(const struct key_change *change, struct items *out);
/* Where an edit has spliced a list (storage/values/hunks.h); NULL: it is no edit. */
const struct hunks *change_splices(const struct key_change *change);
/* What a type with value_ops.has_journal has noted of an edit. */
struct slice change_journal(const struct key_change *change);

struct change_listener {
    void (*on_change)(void *context, const struct key_change *change);
    void *context;
    /* Edits then copy the nodes that they change.  It also hears of what clients cannot see: hidden
     * keys, edits that keep the version, and as CHANGE_REPLACED a value that is found damaged. */
    bool wants_values;
    /* What the entry publishes (services/push/push.h); may be NULL. */
    void (*on_messages)(void *context, struct slice messages, struct kv_block *block);
    /* A leader is about to log what this overlay holds, which may be looked at; may be NULL. */
    void (*on_effects)(void *context, struct effects *effects);
    /* Whether a blocked client may be waiting for the key with this hash; may be NULL. */
    bool (*awaits)(void *context, uint64_t hash);
    struct change_listener *next; /* the keyspace's */
};

/* The keyspace's side. */
struct key_changes {
    struct change_listener *listeners; /* borrowed */
    struct kv *kv;                     /* to which an entry is being applied; NULL: none */
    bool is_attached;                  /* it reports */
    uint32_t partition;
    uint64_t version;
    bool are_fields_expiring; /* that is why keys change now, or go */
};

/* The listener stays where it is until it is removed.  Each change costs a call meanwhile: listen
 * only while there is something to wait for. */
void changes_listen(struct key_changes *changes, struct change_listener *listener);
/* Nothing happens to one that does not listen. */
void changes_unlisten(struct key_changes *changes, struct change_listener *listener);
void changes_report(const struct key_changes *changes, const struct key_change *change,
                    bool is_hidden);
void changes_foretell(const struct key_changes *changes, struct effects *effects);
bool changes_are_awaited(const struct key_changes *changes, uint64_t hash);
/* For keyspace.h: `kv` reports from now on, or no more. */
void changes_attach(struct key_changes *changes);
void changes_detach(struct key_changes *changes);
