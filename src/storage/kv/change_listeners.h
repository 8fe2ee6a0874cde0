/*
 * change_listeners.h — listeners for changes of keys: the one place where upper layers learn that a
 * key is written or removed.
 *
 * A committed log entry is applied to a partition between keyspace_apply_begin and
 * keyspace_apply_end (keyspace.h).  During that time the partition's kv reports each change to the
 * keyspace's listeners, whichever command, effect or expiry makes it.  Writes to an overlay happen
 * outside such a pair and are not reported.  Recovery reports only CHANGE_REPLACED.
 *
 * A listener is called in the middle of the change, perhaps several times for one key.  It may read
 * other keys of the partition, but must not change any key, nor add or remove listeners.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

struct effects;
struct items;
struct kv_block;

enum change_kind {
    /* The key is created, its value or expiry changes, or some of its hash fields expire. */
    CHANGE_WRITTEN,
    CHANGE_DELETED,
    CHANGE_EXPIRED,
    /* The key is evicted.  Before cluster version 0.3 an eviction is reported as CHANGE_DELETED. */
    CHANGE_EVICTED,
    /* All keys of `database` with hashes from `hash` to `last_hash` are about to be deleted.  The
     * change names no key. */
    CHANGE_FLUSHED,
    /* Any key of the partition may have changed, because of a snapshot or a repair.  The change
     * names no key. */
    CHANGE_REPLACED,
};

/* The ways in which a key can be written, for CHANGE_WRITTEN. */
enum change_way {
    CHANGE_BY_PUT,
    /* A large value was edited in place.  This is the only change that is reported after it has
     * happened. */
    CHANGE_BY_EDIT,
    /* Part of a string is overwritten by kv_write. */
    CHANGE_BY_PART,
    /* Only the key's expiry changes, not its value. */
    CHANGE_BY_EXPIRY,
};

enum { CHANGE_ALL_DATABASES = UINT16_MAX };

struct key_change {
    enum change_kind kind;
    enum change_way way;
    uint32_t partition;
    /* The key's database.  For a change that names no key it may be CHANGE_ALL_DATABASES. */
    uint32_t database;
    /* The key, including its database prefix (base/database_prefix.h).  It is valid only during the
     * callback. */
    struct slice key;
    /* The key's hash, as keyspace_hash computes it. */
    uint64_t hash;
    /* The version that the log entry being applied gives to keys, or 0 for CHANGE_REPLACED. */
    uint64_t version;
    /* The key's currently stored entry, even if it has expired, or NULL if there is none. */
    const struct kv_entry *entry;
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
    /* True if the write starts from an empty string, because the key is missing or has expired. */
    bool is_anew;
};

/* These return the old and the new value, for a listener with `wants_values`.  change_before
 * requires change->entry, and leaves a string in out->text unverified (see kv_entry_check_part).
 * change_after works only for a put or an edit. */
void change_before(const struct key_change *change, struct items *out);
void change_after(const struct key_change *change, struct items *out);
/* Returns the ranges of a list that an in-place edit has replaced
 * (storage/values/list_diff_hunks.h), or NULL if the change is not an edit. */
const struct hunks *change_splices(const struct key_change *change);
/* Returns the journal in which an in-place edit has recorded its changes.  Only types with
 * value_ops.has_journal write one. */
struct slice change_journal(const struct key_change *change);

struct change_listener {
    void (*on_change)(void *context, const struct key_change *change);
    void *context;
    /* True if the listener needs old and new values, so that edits must copy the tree nodes that
     * they change.  It is then also told what clients cannot see: hidden keys, edits that keep the
     * version, and corrupt values (as CHANGE_REPLACED). */
    bool wants_values;
    /* True if the listener is also told of each in-place edit before it happens.  That change has
     * the old entry, and its `edit` is NULL. */
    bool precedes_edits;
    /* Called with the pub/sub messages that the applied log entry publishes (services/push/push.h).
     * May be NULL. */
    void (*on_messages)(void *context, struct slice messages, struct kv_block *block);
    /* Called when a leader is about to log a set of uncommitted writes (effects), which the
     * listener may inspect.  May be NULL. */
    void (*on_effects)(void *context, struct effects *effects);
    /* Returns whether a blocked client may be waiting for the key with this hash.  May be NULL. */
    bool (*awaits)(void *context, uint64_t hash);
    /* The link in the keyspace's list of listeners.  Only the keyspace sets it. */
    struct change_listener *next;
};

/* A keyspace's list of change listeners, and the state of the log entry that is being applied. */
struct key_changes {
    /* The linked list of listeners, which their registrants own. */
    struct change_listener *listeners;
    /* The partition to which a log entry is being applied, or NULL. */
    struct kv *kv;
    /* True while `kv` is reporting its changes to the listeners. */
    bool is_attached;
    uint32_t partition;
    uint64_t version;
    /* True while keys are being changed or deleted because hash fields expire. */
    bool are_fields_expiring;
};

/* Registers a listener, which must stay at its address until it is removed.  Every change then
 * costs a call, so listen only while there is something to wait for. */
void changes_listen(struct key_changes *changes, struct change_listener *listener);
/* Removes a listener.  Does nothing if it is not registered. */
void changes_unlisten(struct key_changes *changes, struct change_listener *listener);
void changes_report(const struct key_changes *changes, const struct key_change *change,
                    bool is_hidden);
void changes_announce_effects(const struct key_changes *changes, struct effects *effects);
bool changes_are_awaited(const struct key_changes *changes, uint64_t hash);
/* These start and stop the reporting of changes by changes->kv.  They are meant for keyspace.h. */
void changes_attach(struct key_changes *changes);
void changes_detach(struct key_changes *changes);
