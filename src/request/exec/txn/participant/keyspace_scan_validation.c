/*
 * keyspace_scan_validation.c — a leader's side of a cross-group KEYS: it tells whether matching
 * keys were created or deleted during the scan (participant.h).
 *
 * For a while after a KEYS, a *journal* records the names of the keys that are created or deleted.
 * They are matched only when the scan asks, so a write costs the same whatever the patterns are.
 * Anything that the journal does not cover counts as changed.
 *
 * Order: the journal, prepared writes.
 */
#include "request/exec/txn/participant/participant.h"

#include "base/assert.h"
#include "base/mem.h"
#include "partition/keys_pattern_lock_conflicts.h"

/* One partition's part of the journal of created and deleted keys. */
struct page {
    /* The recorded changes, each as the index of its log entry and the key, prefixed by its
     * size. */
    struct buffer names;
    /* The page has the names from all log entries after this index. */
    uint64_t from;
    bool is_kept;
};

struct journal {
    struct change_listener listener;
    uint64_t until_ms;
    size_t bytes;
    uint32_t count;
    struct page pages[] COUNTED_BY(count);
};

/* ── the journal ─────────────────────────────────────────────────────────────────────────────── */

static void page_trim(struct journal *journal, struct page *page, size_t kept_bytes)
{
    struct wire names = wire_of(buffer_slice(&page->names));
    struct buffer kept = { 0 };
    while (names.left.size > kept_bytes) {
        page->from = wire_number(&names);
        (void)wire_text(&names);
    }
    ASSERT(!names.has_failed && journal->bytes >= page->names.size);
    if (names.left.size > 0) {
        buffer_append_slice(&kept, names.left);
    }
    journal->bytes -= page->names.size - kept.size;
    buffer_free(&page->names);
    page->names = kept;
}

static void on_change(void *context, const struct key_change *change)
{
    struct journal *journal = context;
    struct page *page = &journal->pages[change->partition];
    if (!page->is_kept || (change->kind == CHANGE_WRITTEN && change->entry != NULL)) {
        return;
    }
    if (change->kind == CHANGE_FLUSHED || change->kind == CHANGE_REPLACED) {
        page_trim(journal, page, /* kept_bytes= */ 0);
        page->is_kept = false;
        return;
    }
    size_t before = page->names.size;
    buffer_append_varint(&page->names, change->version);
    buffer_append_sized(&page->names, change->key);
    journal->bytes += page->names.size - before;
    bool is_full = journal->bytes > TXN_JOURNAL_BYTES_MAX;
    for (uint32_t p = 0; is_full && p < journal->count; p++) {
        page_trim(journal, &journal->pages[p], journal->pages[p].names.size / 2);
    }
}

void key_journal_watch(struct participant *participant, uint32_t partition)
{
    struct shard *shard = participant->shard;
    struct journal *journal = participant->journal;
    if (journal == NULL) {
        journal = mem_zalloc(sizeof(*journal) + shard->keyspace.count * sizeof(struct page));
        journal->count = shard->keyspace.count;
        journal->listener = (struct change_listener){ .on_change = on_change, .context = journal };
        changes_listen(&shard->keyspace.changes, &journal->listener);
        participant->journal = journal;
    }
    journal->until_ms = shard->timer_ms + shard->consensus->options.request_timeout_ms;
    if (!journal->pages[partition].is_kept) {
        journal->pages[partition].from = shard_applied(shard, partition);
        journal->pages[partition].is_kept = true;
    }
}

void key_journal_expire(struct participant *participant, uint64_t timer_ms)
{
    struct journal *journal = participant->journal;
    if (LIKELY(journal == NULL) || timer_ms < journal->until_ms) {
        return;
    }
    changes_unlisten(&participant->shard->keyspace.changes, &journal->listener);
    for (uint32_t p = 0; p < journal->count; p++) {
        buffer_free(&journal->pages[p].names);
    }
    mem_free(journal);
    participant->journal = NULL;
}

bool key_journal_is_unchanged(const struct participant *participant, uint32_t partition,
                              struct slice patterns, uint64_t index)
{
    const struct page *page =
        participant->journal != NULL ? &participant->journal->pages[partition] : NULL;
    if (patterns.size == 0 || page == NULL || !page->is_kept || index < page->from ||
        index > shard_applied(participant->shard, partition)) {
        return false;
    }
    struct patterns matching = { patterns, TXN_MATCH_STEPS_MAX };
    for (struct wire names = wire_of(buffer_slice(&page->names)); names.left.size > 0;) {
        bool is_later = wire_number(&names) > index;
        struct slice key = wire_text(&names);
        if (is_later && patterns_may_match(&matching, key)) {
            return false;
        }
    }
    return true;
}

/* ── prepared writes ─────────────────────────────────────────────────────────────────────────── */

struct slice key_scan_patterns(const struct step *step)
{
    struct wire body = wire_of(step->body);
    struct operation first;
    if ((step->flags & STEP_SCANS_KEYS) == 0) {
        return slice_from("");
    }
    if (step->kind == STEP_CHECK) {
        (void)wire_number(&body);
        return body.left;
    }
    return operation_next(&body, &first) && first.kind == OPERATION_PARTITION ? first.text
                                                                              : slice_from("");
}

static bool may_write_match(struct share *share, struct patterns *patterns)
{
    struct slice effects = buffer_slice(share_effects(share));
    bool may = effects.size > TXN_SHARES_BYTES_MAX;
    while (!may && effects.size > 0) {
        struct slice key;
        enum effect_reach reach = effects_take_first(&effects, &key);
        may = reach == REACH_KEY ? patterns_may_match(patterns, key) : reach != REACH_NOTHING;
    }
    return may;
}

bool key_scan_is_hidden(struct participant *participant, uint32_t partition,
                        const struct step *step)
{
    struct shard *shard = participant->shard;
    if ((step->flags & STEP_SCANS_KEYS) == 0 ||
        !locks_hold_any(shard, partition, /* is_write= */ false)) {
        return false;
    }
    struct patterns patterns = { key_scan_patterns(step), TXN_MATCH_STEPS_MAX };
    struct list *locks = locks_of(shard, partition);
    for (struct list *at = locks->next; at != locks; at = at->next) {
        if (share_at(at)->lock.hides && may_write_match(share_at(at), &patterns)) {
            return true;
        }
    }
    struct prepared record;
    struct wire records = prepared_all(shard->keyspace.partitions[partition]);
    while (prepared_next(&records, &record)) {
        const struct share *share = share_find(participant, partition, record.id);
        if ((record.flags & PREPARED_WRITES) != 0 && (share == NULL || !share->lock.hides)) {
            /* This prepared transaction's write set is not in memory, so it has to be assumed to
             * write a matching key. */
            return true;
        }
    }
    return records.has_failed;
}
