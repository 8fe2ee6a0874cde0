/*
 * changes.c — see changes.h.
 */
#include "storage/kv/changes.h"

#include "base/database.h"
#include "storage/kv/kv_internal.h"

void changes_listen(struct key_changes *changes, struct change_listener *listener)
{
    changes_unlisten(changes, listener);
    listener->next = changes->listeners;
    changes->listeners = listener;
    if (changes->kv != NULL) { /* reads that waited are answered just before an entry runs */
        changes_attach(changes);
    }
}

void changes_unlisten(struct key_changes *changes, struct change_listener *listener)
{
    struct change_listener **link = &changes->listeners;
    while (*link != NULL && *link != listener) {
        link = &(*link)->next;
    }
    if (*link != NULL) {
        *link = listener->next;
    }
}

void changes_report(const struct key_changes *changes, const struct key_change *change)
{
    for (const struct change_listener *at = changes->listeners; at != NULL; at = at->next) {
        at->on_change(at->context, change);
    }
}

bool changes_are_awaited(const struct key_changes *changes, uint64_t hash)
{
    for (const struct change_listener *at = changes->listeners; at != NULL; at = at->next) {
        if (at->awaits != NULL && at->awaits(at->context, hash)) {
            return true;
        }
    }
    return false;
}

void changes_foretell(const struct key_changes *changes, struct effects *effects)
{
    for (const struct change_listener *at = changes->listeners; at != NULL; at = at->next) {
        if (at->on_effects != NULL) {
            at->on_effects(at->context, effects);
        }
    }
}

void changes_attach(struct key_changes *changes)
{
    changes->kv->report_to = changes;
    changes->is_attached = true;
}

void changes_detach(struct key_changes *changes)
{
    changes->kv->report_to = NULL;
    changes->is_attached = false;
}

void kv_observe(struct kv *kv, struct kv_observer *observer)
{
    kv->observer = observer;
}

void kv_report_key(const struct kv *kv, enum change_kind kind, struct slice key, uint64_t hash,
                   const struct kv_entry *removed, bool is_new)
{
    const struct key_changes *to = kv->report_to;
    if (database_is_catalog(key)) {
        return;
    }
    struct key_change change = {
        .kind = kind,
        .partition = to->partition,
        .database = database_of(key),
        .key = key,
        .hash = hash,
        .version = to->version,
        .written = removed != NULL ? kv_entry_version(removed) : 0,
        .is_new = is_new,
    };
    changes_report(to, &change);
}

void kv_report_flush(const struct kv *kv, uint32_t database)
{
    if (UNLIKELY(kv->observer != NULL)) {
        kv->observer->on_flush(kv->observer, database);
    }
    const struct key_changes *to = kv->report_to;
    if (to != NULL) {
        struct key_change change = {
            .kind = CHANGE_FLUSHED,
            .partition = to->partition,
            .database = database,
            .version = to->version,
        };
        changes_report(to, &change);
    }
}

void kv_report_messages(const struct kv *kv, struct slice messages, struct kv_block *block)
{
    const struct change_listener *at = kv->report_to != NULL ? kv->report_to->listeners : NULL;
    for (; at != NULL; at = at->next) {
        if (at->on_messages != NULL) {
            at->on_messages(at->context, messages, block);
        }
    }
}
