/*
 * kv_observer.h — every mutation of a kv, with the values before and after.
 *
 * The listeners of changes.h learn which keys change.  An observer learns how, also of hidden keys.
 * It is called before the mutation (on_edited: after it), and may read the kv but not change it.
 */
#pragma once

#include "storage/kv/kv_entry.h"

struct kv_observer {
    /* `old` is the stored entry, expired or not; NULL: there is none. */
    void (*on_put)(struct kv_observer *, const struct kv_entry *old,
                   const struct kv_entry_plan *plan);
    /* The arguments are those of kv_write. */
    void (*on_write)(struct kv_observer *, struct slice key, const struct kv_entry *from,
                     size_t offset, struct slice part);
    void (*on_expiry)(struct kv_observer *, const struct kv_entry *entry, uint64_t expire_ms);
    /* A large collection is changed in place between these two. */
    void (*on_edit)(struct kv_observer *, const struct kv_entry *entry);
    void (*on_edited)(struct kv_observer *, const struct kv_entry *entry);
    void (*on_remove)(struct kv_observer *, const struct kv_entry *entry, enum change_kind why);
    /* A flush begins, perhaps of CHANGE_ALL_DATABASES.  Its keys go by on_remove or on_empty. */
    void (*on_flush)(struct kv_observer *, uint32_t database);
    /* All keys go but those of the catalog. */
    void (*on_empty)(struct kv_observer *);
    void (*on_spoil)(struct kv_observer *);
};

/* The observer is borrowed until the next call; NULL: there is none. */
void kv_observe(struct kv *kv, struct kv_observer *observer);
