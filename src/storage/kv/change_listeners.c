/*
 * change_listeners.c — see change_listeners.h.
 */
#include "storage/kv/change_listeners.h"

#include "base/database_prefix.h"
#include "base/list.h"
#include "storage/kv/kv_internal.h"
#include "storage/kv/kv_shared_long_string.h"
#include "storage/values/items_large_value.h"

/* How many unreferenced tree nodes are freed after an observed edit.  It is more than a typical
 * edit copies. */
enum { RECLAIMED_NODES = 64 };

void changes_listen(struct key_changes *changes, struct change_listener *listener)
{
    changes_unlisten(changes, listener);
    listener->next = changes->listeners;
    changes->listeners = listener;
    if (changes->kv != NULL) {
        /* A listener can be added when the applying of a log entry has already begun, because
         * waiting reads are answered just before the entry runs. */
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

void changes_report(const struct key_changes *changes, const struct key_change *change,
                    bool is_hidden)
{
    for (const struct change_listener *at = changes->listeners; at != NULL; at = at->next) {
        if (!is_hidden || at->wants_values) {
            at->on_change(at->context, change);
        }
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

void changes_announce_effects(const struct key_changes *changes, struct effects *effects)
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

void change_before(const struct key_change *change, struct items *out)
{
    items_init(out, kv_entry_type(change->entry), /* heap= */ NULL);
    out->expire_ms = kv_entry_expiry(change->entry);
    out->large =
        change->way == CHANGE_BY_EDIT ? change->edit->before : kv_entry_large(change->entry);
    if (out->large == NULL) {
        out->text = kv_entry_value_unchecked(change->entry, (struct kv_scratch *)out->room);
    }
}

void change_after(const struct key_change *change, struct items *out)
{
    if (change->way == CHANGE_BY_EDIT) {
        items_of(out, change->entry);
        return;
    }
    const struct kv_entry_plan *plan = change->plan;
    items_init(out, kv_flags_type(plan->flags),
               /* heap= */ NULL);
    out->expire_ms = plan->expire_ms;
    if (plan->shared == NULL) {
        out->text = plan->text;
    } else if (out->type == KV_STRING) {
        out->text = kv_block_text(OWNER_OF(plan->shared, struct kv_block, shared));
    } else {
        out->large = OWNER_OF(plan->shared, struct items_large, shared);
    }
}

const struct hunks *change_splices(const struct key_change *change)
{
    return change->way == CHANGE_BY_EDIT ? &change->edit->splices : NULL;
}

struct slice change_journal(const struct key_change *change)
{
    return buffer_slice(&change->edit->journal);
}

static ALWAYS_INLINE void report(const struct kv *kv, struct key_change *change, bool is_hidden)
{
    change->partition = kv->report_to->partition;
    change->version = kv->report_to->version;
    changes_report(kv->report_to, change, is_hidden);
}

void kv_report(const struct kv *kv, struct key_change *change)
{
    change->database = database_of(change->key);
    report(kv, change, database_is_catalog(change->key));
}

void kv_report_put(const struct kv *kv, const struct kv_entry *old,
                   const struct kv_entry_plan *plan, uint64_t hash)
{
    kv_report(kv,
              &(struct key_change){ .key = plan->key, .hash = hash, .entry = old, .plan = plan });
}

static void announce_edit(const struct key_changes *changes, const struct change_listener *listener,
                          const struct kv_entry *entry, uint64_t hash)
{
    struct slice key = kv_entry_key_slice(entry);
    struct key_change change = { .way = CHANGE_BY_EDIT,
                                 .partition = changes->partition,
                                 .database = database_of(key),
                                 .key = key,
                                 .hash = hash,
                                 .version = changes->version,
                                 .entry = entry,
                                 .edit = NULL };
    listener->on_change(listener->context, &change);
}

void kv_report_edit_begin(struct kv *kv, const struct kv_entry *entry, uint64_t hash)
{
    bool wants_values = false;
    for (const struct change_listener *at = kv->report_to->listeners; at != NULL; at = at->next) {
        wants_values |= at->wants_values;
        if (UNLIKELY(at->precedes_edits)) {
            announce_edit(kv->report_to, at, entry, hash);
        }
    }
    if (wants_values) {
        const struct items_large *large = kv_entry_large(entry);
        kv->edit.before = value_ops_of(large->type)->has_journal
                              ? items_large_new(large->type, &kv->heap)
                              : items_large_share(large, &kv->heap);
        kv->heap.journal = &kv->edit.journal;
        hunks_init(&kv->edit.splices);
        kv->heap.observer = large->ranked.kind == TREE_LIST ? &kv->edit.splices.observer : NULL;
    }
}

void kv_report_edit_end(struct kv *kv, const struct kv_entry *entry, uint64_t hash, bool is_hidden)
{
    struct slice key = kv_entry_key_slice(entry);
    struct key_change change = { .way = CHANGE_BY_EDIT, .key = key, .hash = hash, .entry = entry };
    change.database = database_of(key);
    change.edit = &kv->edit;
    kv->heap.observer = NULL;
    report(kv, &change, is_hidden || database_is_catalog(key));
    if (kv->edit.before != NULL) {
        kv->heap.journal = NULL;
        buffer_free(&kv->edit.journal);
        hunks_deinit(&kv->edit.splices);
        items_large_unref(kv->edit.before);
        kv->edit.before = NULL;
        (void)tree_reclaim(&kv->heap, RECLAIMED_NODES);
    }
}

void kv_report_range(const struct kv *kv, enum change_kind kind, uint32_t database, uint64_t first,
                     uint64_t last)
{
    struct key_change change = { kind, .database = database, .hash = first, .last_hash = last };
    if (kv->report_to != NULL) {
        report(kv, &change, /* is_hidden= */ kind == CHANGE_REPLACED);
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
