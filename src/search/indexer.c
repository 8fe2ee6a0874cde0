/*
 * indexer.c — see indexer.h.
 */
#include "search/indexer.h"

#include "base/compare.h"
#include "base/database_prefix.h"
#include "base/mem.h"
#include "base/memory_checksum.h"
#include "search/index/index.h"
#include "search/index_snapshot.h"
#include "search/result/index_filter_evaluation.h"

enum { FREED_MARKS = 8192 };
/* The fixed cost of one indexing job, in the units of pace_spend. */
enum { JOB_COST = 128 };

void indexer_init(struct indexer *indexer, struct indexer_shared *shared, uint64_t id,
                  struct search_schema *schema)
{
    const struct keyspace *keyspace = shared->keyspace;
    *indexer = (struct indexer){
        .index = { .id = id,
                   .schema = schema,
                   .contents = index_new(schema, keyspace->count, keyspace->hash_seed) },
        .shared = shared,
        .in_phase[BUILD_PENDING] = keyspace->count,
        .unread = mem_zalloc(keyspace->count * sizeof(*indexer->unread)),
    };
    list_init(&indexer->in_builders);
}

void indexer_drop(struct indexer *indexer)
{
    indexer->index.is_dropped = true;
    indexer->shared->found -= indexer->found.count;
    list_remove(&indexer->in_builders);
}

bool indexer_free_step(struct indexer *indexer)
{
    if (!key_queue_free_some(&indexer->marks, FREED_MARKS) ||
        !key_queue_free_some(&indexer->found, FREED_MARKS) ||
        !index_free_step(indexer->index.contents)) {
        return false;
    }
    search_schema_free(indexer->index.schema);
    mem_free(indexer->unread);
    return true;
}

uint64_t indexer_bytes(const struct indexer *indexer)
{
    return index_bytes(indexer->index.contents) + indexer->marks.bytes + indexer->found.bytes;
}

uint64_t indexer_garbage_bytes(const struct indexer *indexer)
{
    if (indexer->index.is_dropped || indexer->removals == 0) {
        return indexer->index.is_dropped ? indexer_bytes(indexer) : 0;
    }
    struct index_info info = index_info(indexer->index.contents, NULL);
    return info.bytes / max_u64(info.documents + info.failures, indexer->removals) *
           indexer->removals;
}

/* ── changes ─────────────────────────────────────────────────────────────────────────────────── */

static void phase_set(struct indexer *indexer, uint32_t partition, enum build_phase phase)
{
    indexer->in_phase[indexer->phases[partition]]--;
    indexer->phases[partition] = (uint8_t)phase;
    indexer->in_phase[phase]++;
    if (indexer_unbuilt(indexer) == 0 || indexer->index.is_dropped) {
        list_remove(&indexer->in_builders);
    } else if (phase != BUILD_PENDING && list_is_empty(&indexer->in_builders)) {
        list_push(&indexer->shared->builders, &indexer->in_builders);
    }
}

void indexer_mark(struct indexer *indexer, const struct key_change *change)
{
    if (indexer->phases[change->partition] != BUILD_PENDING &&
        key_queue_add(&indexer->marks, change->key, change->hash, change->partition)) {
        indexer->marked++;
        indexer->marks.last->is_removal = change->kind != CHANGE_WRITTEN;
        indexer->removals += indexer->marks.last->is_removal;
    }
}

void indexer_rebuild(struct indexer *indexer, uint32_t partition)
{
    phase_set(indexer, partition, BUILD_PENDING);
}

/* ── the walk ────────────────────────────────────────────────────────────────────────────────── */

static void finish_if_read(struct indexer *indexer, uint32_t partition)
{
    if (indexer->phases[partition] == BUILD_WALKED && indexer->unread[partition] == 0) {
        phase_set(indexer, partition, BUILD_DONE);
    }
}

void indexer_walk_begin(struct indexer *indexer, uint32_t partition)
{
    phase_set(indexer, partition, BUILD_WALKING);
}

void indexer_feed(struct indexer *indexer, struct slice key, uint64_t hash, uint32_t partition)
{
    if (key_queue_add(&indexer->found, key, hash, partition)) {
        indexer->unread[partition]++;
        indexer->shared->found++;
        indexer->shared->wake(indexer);
    }
}

void indexer_walk_end(struct indexer *indexer, uint32_t partition)
{
    if (indexer->phases[partition] == BUILD_WALKING) {
        phase_set(indexer, partition, BUILD_WALKED);
        finish_if_read(indexer, partition);
    }
}

/* ── jobs ────────────────────────────────────────────────────────────────────────────────────── */

/* Returns the entry of a queued key, as of `snapshot` unless that is NULL.  Expired keys are
 * indexed too, because the clock may be set back; queries filter them out themselves. */
static const struct kv_entry *entry_to_index(struct indexer *indexer, const struct mark *mark,
                                             const struct index_snapshot *snapshot)
{
    struct slice key = queued_key_name(mark);
    if (snapshot != NULL && read_view_has_changed(snapshot->keys, key, mark->hash)) {
        indexer->marked += key_queue_add(&indexer->marks, key, mark->hash, mark->partition);
        return read_view_find(snapshot->keys, mark->partition, key, mark->hash, /* now_ms= */ 0);
    }
    return kv_find(indexer->shared->keyspace->partitions[mark->partition], key, mark->hash,
                   /* now_ms= */ 0);
}

static void key_index(struct indexer *indexer, const struct mark *mark,
                      const struct index_snapshot *snapshot)
{
    const struct local_index *index = &indexer->index;
    uint64_t broken = seals_broken - indexer->foreign_checksum_failures;
    const struct kv_entry *entry = entry_to_index(indexer, mark, snapshot);
    bool fields_expire = entry != NULL && kv_entry_due_ms(entry) != kv_entry_expire_ms(entry);
    struct slice key = queued_key_name(mark);
    struct search_record record;
    if (record_open(&record, index->schema, entry, fields_expire ? indexer->now_ms : 0)) {
        if (record.expire_ms != KV_NO_EXPIRY && record.stale_ms >= record.expire_ms) {
            /* The key expires no later than its next field, so the field's expiry needs no
             * reindexing. */
            record.stale_ms = KV_NO_EXPIRY;
        }
        search_filter_apply(index->schema, key, &record, &indexer->pace);
        index_put(index->contents, key, mark->partition, &record, &indexer->pace);
        record_close(&record);
    } else {
        index_remove(index->contents, key, &indexer->pace);
    }
    if (seals_broken - indexer->foreign_checksum_failures != broken &&
        indexer->phases[mark->partition] != BUILD_PENDING) {
        phase_set(indexer, mark->partition, BUILD_DAMAGED);
    }
}

static bool has_stale(const struct indexer *indexer, uint64_t now_ms)
{
    struct slice key;
    uint32_t partition = 0;
    return index_find_stale(indexer->index.contents, now_ms, &key, &partition);
}

/* Indexes one written key, or a hash with an expired field.  Such hashes go first, since all
 * queries wait for them: a field is invisible from its expiry time, before the log entry that
 * removes it. */
static void mark_run(struct indexer *indexer)
{
    struct slice key;
    uint32_t partition = 0;
    if (!index_find_stale(indexer->index.contents, indexer->now_ms, &key, &partition)) {
        struct mark *next = key_queue_take(&indexer->marks);
        key_index(indexer, next, indexer->pending);
        indexer->removals -= next->is_removal;
        indexer->indexed++;
        mem_free(next);
        return;
    }
    struct mark *mark =
        queued_key_new(key, keyspace_hash(indexer->shared->keyspace, key), partition);
    key_index(indexer, mark, indexer->pending);
    mem_free(mark);
}

static void clear_run(struct indexer *indexer)
{
    const struct keyspace *keyspace = indexer->shared->keyspace;
    while (indexer->phases[indexer->clearing] != BUILD_PENDING) {
        indexer->clearing = (indexer->clearing + 1) % keyspace->count;
    }
    uint32_t partition = indexer->clearing;
    if (!index_remove_any(indexer->index.contents, partition, &indexer->pace)) {
        bool is_empty = kv_database(keyspace->partitions[partition], 0).keys == 0;
        phase_set(indexer, partition, is_empty ? BUILD_DONE : BUILD_CLEARED);
    }
}

/* If the next scanned key's value is only on disk, starts reading it together with the following
 * keys' values, and returns true. */
static bool found_ask(struct indexer *indexer)
{
    const struct keyspace *keyspace = indexer->shared->keyspace;
    const struct mark *mark = indexer->found.first;
    struct cold_page *page = &indexer->cold_page;
    if (!cold_page_begin(page, keyspace, mark->partition, queued_key_name(mark))) {
        return false;
    }
    for (mark = mark->next; mark != NULL && !cold_page_is_full(page); mark = mark->next) {
        cold_page_add(page, keyspace, mark->partition, queued_key_name(mark));
    }
    indexer->cold_ticket =
        cold_reads_ask(keyspace->cold_reads, &page->keys, /* is_urgent= */ false);
    return true;
}

static void found_run(struct indexer *indexer)
{
    if (UNLIKELY(indexer->shared->keyspace->cold_reads != NULL) && found_ask(indexer)) {
        return;
    }
    struct mark *mark = key_queue_take(&indexer->found);
    indexer->shared->found--;
    key_index(indexer, mark, /* snapshot= */ NULL);
    indexer->unread[mark->partition]--;
    finish_if_read(indexer, mark->partition);
    mem_free(mark);
}

bool indexer_has_job(const struct indexer *indexer, enum indexer_job job)
{
    if (job == JOB_MARK) {
        return indexer->marks.count > 0 || has_stale(indexer, indexer->now_ms) ||
               index_snapshots_are_due(indexer);
    }
    return job == JOB_BUILD ? indexer->in_phase[BUILD_PENDING] > 0 ||
                                  (indexer->found.count > 0 && indexer->shared->has_room &&
                                   cold_reads_are_done(indexer->shared->keyspace->cold_reads,
                                                       indexer->cold_ticket))
                            : index_has_work(indexer->index.contents);
}

void indexer_run_job(struct indexer *indexer, enum indexer_job job)
{
    if (job == JOB_MARK) {
        (index_snapshots_are_due(indexer) ? index_snapshots_advance : mark_run)(indexer);
    } else if (job == JOB_BUILD) {
        (indexer->in_phase[BUILD_PENDING] > 0 ? clear_run : found_run)(indexer);
    } else {
        index_work(indexer->index.contents, &indexer->pace);
    }
    (void)pace_spend(&indexer->pace, JOB_COST);
}

/* ── progress ────────────────────────────────────────────────────────────────────────────────── */

static bool is_built(const struct indexer *indexer)
{
    return indexer->in_phase[BUILD_DONE] == indexer->shared->keyspace->count;
}

enum index_state indexer_build(const struct indexer *indexer, uint32_t first, uint32_t count)
{
    if (indexer->index.is_dropped) {
        return INDEX_DROPPED;
    }
    if (indexer->index.schema->missing_language != NULL) {
        return INDEX_NO_STEMMER;
    }
    for (uint32_t i = first; !is_built(indexer) && i < first + count; i++) {
        if (indexer->phases[i] != BUILD_DONE) {
            return indexer->phases[i] == BUILD_DAMAGED ? INDEX_DAMAGED
                   : indexer_lacks_room(indexer)       ? INDEX_NO_ROOM
                                                       : INDEX_BUILDING;
        }
    }
    return INDEX_READY;
}

bool indexer_has_reached(const struct indexer *indexer, uint64_t marked, uint64_t now_ms)
{
    return indexer->indexed >= marked && !has_stale(indexer, now_ms);
}

enum index_state indexer_state(struct indexer *indexer, uint32_t first, uint32_t count,
                               uint64_t now_ms)
{
    enum index_state state = indexer_build(indexer, first, count);
    bool is_awaited = indexer->queued != NULL || indexer->pending != NULL;
    if (state != INDEX_DROPPED &&
        (now_ms > indexer->now_ms || (!is_awaited && !has_stale(indexer, indexer->now_ms)))) {
        indexer->now_ms = now_ms;
    }
    return state == INDEX_READY && !indexer_has_reached(indexer, indexer->marked, now_ms)
               ? INDEX_BEHIND
               : state;
}

/* Returns the fraction of the build that is done.  It counts keys rather than partitions, since one
 * partition may hold all keys. */
static double built_share(const struct indexer *indexer)
{
    const struct keyspace *keyspace = indexer->shared->keyspace;
    double walked = (double)indexer->shared->position * 0x1p-64;
    /* The total starts at 1, so that the fraction stays below 1. */
    double all = 1;
    double built = 0;
    for (uint32_t i = 0; i < keyspace->count; i++) {
        double keys = (double)kv_database(keyspace->partitions[i], 0).keys;
        all += keys;
        enum build_phase phase = indexer->phases[i];
        double seen = phase == BUILD_WALKING                         ? keys * walked
                      : phase == BUILD_WALKED || phase == BUILD_DONE ? keys
                                                                     : 0;
        built += seen > indexer->unread[i] ? seen - indexer->unread[i] : 0;
    }
    return built / all;
}

struct index_progress indexer_progress(const struct indexer *indexer)
{
    return (struct index_progress){
        .built = is_built(indexer) ? 1 : built_share(indexer),
        .backlog = indexer->marked - indexer->indexed,
        .bytes = indexer_bytes(indexer),
        .lacks_room = indexer_lacks_room(indexer),
    };
}
