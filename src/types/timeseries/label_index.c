/*
 * label_index.c — see label_index.h.
 *
 * Each series with labels gets a number, and rows in three trees of its partition:
 *
 *   tree       order                            key          value
 *   numbers    the hash of its key              its key      its number and series.labels_hash
 *   series     its number                       its key      its labels
 *   postings   a hash of database, name, value  its number   -
 *
 * So an append costs one lookup in `numbers`.  Hashes may collide, because a search checks the
 * labels of each series that it finds.
 *
 * A change of the index cannot pause, so a series with very many labels has a single posting, for
 * the empty name and value.  Every search checks those series too.
 */
#include "types/timeseries/label_index.h"

#include "base/database_prefix.h"
#include "base/mem.h"
#include "base/memory_checksum.h"
#include "base/sort.h"
#include "storage/kv/keyspace.h"
#include "storage/kv/kv_disk_tier.h"
#include "storage/kv/kv_entry.h"

enum { SCAN_KEYS = 128, RECLAIMED_NODES = 2048, POSTED_LABELS_MAX = 256 };
/* The costs of scanning a key and of using a tree once, in the units of pace_spend. */
enum { KEY_COST = 32, LOOKUP_COST = 64 };

struct partition_labels {
    struct tree numbers, series, postings;
    /* Bit (database % 64) is set if a series of that database has been indexed. */
    uint64_t databases;
    /* The scan has covered the keys before this position, or all of them if `is_built`. */
    uint64_t position;
    bool is_built;
    uint64_t resets;
};

struct label_index {
    struct keyspace *keyspace;
    struct change_listener listener;
    struct tree_heap heap;
    uint64_t bytes, last_number;
    struct partition_labels partitions[];
};

/* The value of a row of `numbers`. */
struct numbered {
    uint64_t number, labels_hash;
};

static const struct slice nothing = { "", 0 };

static uint64_t term_of(const struct label_index *index, uint32_t database, struct slice name,
                        struct slice value)
{
    uint64_t seed = hash_bytes(name.data, name.size, index->keyspace->hash_seed + database);
    /* The lowest bit is clear, so that the next number bounds the term's postings. */
    return hash_bytes(value.data, value.size, seed) & ~UINT64_C(1);
}

static uint64_t database_bit(uint32_t database)
{
    return UINT64_C(1) << database % 64;
}

/* ── changes ─────────────────────────────────────────────────────────────────────────────────── */

static void forget(struct label_index *index, struct partition_labels *own)
{
    const struct tree empty = { .kind = TREE_SORTED };
    tree_free(&index->heap, &own->numbers);
    tree_free(&index->heap, &own->series);
    tree_free(&index->heap, &own->postings);
    *own = (struct partition_labels){ empty, empty, empty, .resets = own->resets + 1 };
}

/* Returns the encoded labels for which a series with these has postings. */
static struct wire posted_labels(struct slice labels)
{
    struct wire in = wire_of(labels);
    uint32_t count = 0;
    for (struct series_label label; count <= POSTED_LABELS_MAX && series_label_next(&in, &label);) {
        count += 1;
    }
    return wire_of(count <= POSTED_LABELS_MAX ? labels : slice_make("\0\0", 2));
}

static void postings_change(struct label_index *index, struct partition_labels *own,
                            const struct tree_item *series, bool adds)
{
    struct slice number = slice_make(&series->order, sizeof(series->order));
    struct wire labels = posted_labels(series->value);
    for (struct series_label label; series_label_next(&labels, &label);) {
        uint64_t term = term_of(index, database_of(series->key), label.name, label.value);
        if (adds) {
            (void)tree_put(&index->heap, &own->postings,
                           &(struct tree_item){ term, number, nothing });
        } else {
            (void)tree_delete(&index->heap, &own->postings, term, number);
        }
    }
}

/* Makes the index show the labels of `value` for the key, or none if it is NULL.  Returns the size
 * of the labels if they are new. */
static size_t update(struct label_index *index, struct partition_labels *own, struct slice key,
                     uint64_t hash, struct items_large *value)
{
    struct series series = value != NULL ? series_of(value) : (struct series){ 0 };
    struct numbered known = { 0 };
    struct tree_item row;
    if (tree_find(&own->numbers, hash, key, &row) && row.value.size == sizeof(known)) {
        memcpy(&known, row.value.data, sizeof(known));
    }
    if (LIKELY(known.labels_hash == series.labels_hash)) {
        return 0;
    }
    if (tree_find(&own->series, known.number, key, &row)) {
        postings_change(index, own, &row, /* adds= */ false);
        (void)tree_delete(&index->heap, &own->series, known.number, key);
        (void)tree_delete(&index->heap, &own->numbers, hash, key);
    }
    if (series.labels_hash == 0) {
        return 0;
    }
    known = (struct numbered){ ++index->last_number, series.labels_hash };
    row = (struct tree_item){ known.number, key, series_labels(&series) };
    (void)tree_put(&index->heap, &own->numbers,
                   &(struct tree_item){ hash, key, slice_make(&known, sizeof(known)) });
    (void)tree_put(&index->heap, &own->series, &row);
    postings_change(index, own, &row, /* adds= */ true);
    own->databases |= database_bit(database_of(key));
    return row.value.size;
}

static bool is_series(const struct kv_entry *entry)
{
    return entry != NULL && kv_entry_type(entry) == KV_TIMESERIES;
}

static void on_key_change(struct label_index *index, const struct key_change *change)
{
    struct partition_labels *own = &index->partitions[change->partition];
    uint64_t broken = seals_broken;
    struct items_large *value = NULL;
    if (change->kind == CHANGE_WRITTEN && change->way != CHANGE_BY_PART) {
        struct items after;
        change_after(change, &after);
        value = after.type == KV_TIMESERIES ? after.large : NULL;
    }
    (void)update(index, own, change->key, change->hash, value);
    if (UNLIKELY(seals_broken != broken)) {
        forget(index, own);
    }
}

static void on_change(void *context, const struct key_change *change)
{
    struct label_index *index = context;
    if (UNLIKELY(change->kind == CHANGE_FLUSHED || change->kind == CHANGE_REPLACED)) {
        struct partition_labels *own = &index->partitions[change->partition];
        if (change->kind == CHANGE_REPLACED || change->database == CHANGE_ALL_DATABASES ||
            (own->databases & database_bit(change->database)) != 0) {
            forget(index, own);
        }
        return;
    }
    bool is_written = change->kind == CHANGE_WRITTEN;
    if (is_written && change->way == CHANGE_BY_EXPIRY) {
        return;
    }
    if (is_series(change->entry) || (is_written && change->way == CHANGE_BY_PUT &&
                                     kv_flags_type(change->plan->flags) == KV_TIMESERIES)) {
        on_key_change(index, change);
    }
}

/* ── the index as a whole ────────────────────────────────────────────────────────────────────── */

struct label_index *label_index_new(struct keyspace *keyspace)
{
    struct label_index *index =
        mem_zalloc(sizeof(*index) + keyspace->count * sizeof(index->partitions[0]));
    index->keyspace = keyspace;
    index->heap.memory_bytes = &index->bytes;
    index->listener = (struct change_listener){ .on_change = on_change, .context = index };
    for (uint32_t i = 0; i < keyspace->count; i++) {
        forget(index, &index->partitions[i]);
    }
    changes_listen(&keyspace->changes, &index->listener);
    return index;
}

void label_index_free(struct label_index *index)
{
    if (index == NULL) {
        return;
    }
    changes_unlisten(&index->keyspace->changes, &index->listener);
    for (uint32_t i = 0; i < index->keyspace->count; i++) {
        forget(index, &index->partitions[i]);
    }
    while (label_index_reclaim(index)) {
    }
    mem_free(index);
}

uint64_t label_index_bytes(const struct label_index *index)
{
    return index->bytes;
}

bool label_index_reclaim(struct label_index *index)
{
    return tree_heap_has_trash(&index->heap) && tree_reclaim(&index->heap, RECLAIMED_NODES);
}

/* ── the scan ────────────────────────────────────────────────────────────────────────────────── */

bool label_index_is_built(const struct label_index *index, uint32_t partition)
{
    return index->partitions[partition].is_built;
}

size_t label_scan_begin(struct label_index *index, struct label_scan *scan)
{
    const struct partition_labels *own = &index->partitions[scan->partition];
    const struct kv *kv = index->keyspace->partitions[scan->partition];
    const struct kv_entry *entries[SCAN_KEYS + KV_SCAN_SLACK];
    scan->keys.size = 0;
    scan->resets = own->resets;
    scan->from = scan->to = own->position;
    /* Every series is a large value, unless it is on disk. */
    if (kv_stats(kv)->large_collections == 0 && kv_tier_stats(kv) == NULL) {
        scan->to = 0;
        return KEY_COST;
    }
    uint32_t count = kv_scan(kv, &scan->to, SCAN_KEYS, entries, ARRAY_COUNT(entries));
    for (uint32_t i = 0; i < count; i++) {
        if (is_series(entries[i]) && !database_is_catalog(kv_entry_key(entries[i]))) {
            buffer_append_sized(&scan->keys, kv_entry_key(entries[i]));
        }
    }
    return (size_t)(count + 1) * KEY_COST + scan->keys.size;
}

size_t label_scan_add(struct label_index *index, const struct label_scan *scan, struct slice key)
{
    struct partition_labels *own = &index->partitions[scan->partition];
    const struct kv *kv = index->keyspace->partitions[scan->partition];
    uint64_t broken = seals_broken, hash = kv_hash(kv, key);
    const struct kv_entry *entry = kv_find(kv, key, hash, /* now_ms= */ 0);
    size_t bytes = update(index, own, key, hash, is_series(entry) ? kv_entry_large(entry) : NULL);
    if (UNLIKELY(seals_broken != broken)) {
        forget(index, own);
    }
    return 4 * LOOKUP_COST + 8 * bytes;
}

void label_scan_end(struct label_index *index, const struct label_scan *scan)
{
    struct partition_labels *own = &index->partitions[scan->partition];
    if (own->resets == scan->resets && own->position == scan->from && !own->is_built) {
        own->position = scan->to;
        own->is_built = scan->to == 0;
    }
}

/* ── queries ─────────────────────────────────────────────────────────────────────────────────── */

struct label_snapshot {
    struct label_index *index;
    uint32_t database;
    /* Copies of each partition's trees, which share their nodes with the index. */
    struct shared_labels {
        struct tree series, postings;
    } partitions[];
};

/* A search in one partition of a snapshot. */
struct finder {
    const struct label_index *index;
    uint32_t database;
    const struct label_search *search;
    struct tree series, postings;
};

/* Returns the number of postings of a label, and appends their series' numbers to `numbers` unless
 * it is NULL. */
static uint64_t postings_of_label(const struct finder *finder, struct slice name,
                                  struct slice value, struct buffer *numbers)
{
    uint64_t term = term_of(finder->index, finder->database, name, value), count = 0;
    uint64_t rank = tree_rank(&finder->postings, term, nothing);
    if (numbers == NULL) {
        return tree_rank(&finder->postings, term + 1, nothing) - rank;
    }
    struct tree_walk walk;
    tree_walk_begin(&walk, &finder->postings, rank);
    for (struct tree_item row;
         tree_next(&walk, &row) && row.order == term && row.key.size == sizeof(uint64_t) &&
         pace_spend(finder->search->pace, sizeof(uint64_t));
         count++) {
        buffer_append_slice(numbers, row.key);
    }
    return count;
}

/* Does the same for all values of a condition. */
static uint64_t postings_of(const struct finder *finder, const struct label_condition *condition,
                            struct buffer *numbers)
{
    const struct label_search *search = finder->search;
    const struct slice *values = search->filter->values;
    uint64_t total = 0;
    for (uint32_t i = condition->first;
         i < condition->first + condition->count &&
         pace_spend(search->pace, LOOKUP_COST + condition->name.size + values[i].size);
         i++) {
        if (i == condition->first || !slice_equal(values[i], values[i - 1])) {
            total += postings_of_label(finder, condition->name, values[i], numbers);
        }
    }
    return total;
}

/* Returns the selecting condition with the fewest postings, or the first that has very few. */
static const struct label_condition *narrowest(const struct finder *finder)
{
    enum { FEW = 2 };
    const struct label_filter *filter = finder->search->filter;
    const struct label_condition *best = filter->conditions;
    uint64_t least = UINT64_MAX;
    for (uint32_t i = 0; filter->count > 1 && i < filter->count && least > FEW; i++) {
        const struct label_condition *condition = &filter->conditions[i];
        uint64_t count =
            label_condition_selects(condition) ? postings_of(finder, condition, NULL) : UINT64_MAX;
        if (count < least) {
            best = condition;
            least = count;
        }
    }
    return best;
}

static void find(const struct finder *finder, struct buffer *keys)
{
    const struct label_search *search = finder->search;
    CLEANUP(buffer_free) struct buffer found = { 0 };
    uint64_t count = postings_of(finder, narrowest(finder), &found);
    count += postings_of_label(finder, nothing, nothing, &found);
    uint64_t *numbers = (void *)found.data;
    if (count > 1) {
        sort_numbers(numbers, count, search->pace);
    }
    for (uint64_t i = 0;
         i < count && keys->size <= search->bytes_max && pace_spend(search->pace, LOOKUP_COST);
         i++) {
        struct tree_item row;
        if ((i == 0 || numbers[i] != numbers[i - 1]) &&
            tree_at(&finder->series, tree_rank(&finder->series, numbers[i], nothing), &row) &&
            database_of(row.key) == finder->database &&
            label_filter_matches(search->filter, row.value, search->pace)) {
            buffer_append_sized(keys, row.key);
        }
    }
}

struct label_snapshot *label_snapshot_take(struct label_index *index, uint32_t database)
{
    uint32_t count = index->keyspace->count;
    struct label_snapshot *snapshot =
        mem_zalloc(sizeof(*snapshot) + count * sizeof(snapshot->partitions[0]));
    snapshot->index = index;
    snapshot->database = database;
    for (uint32_t i = 0; i < count; i++) {
        const struct partition_labels *own = &index->partitions[i];
        if (own->is_built && (own->databases & database_bit(database)) != 0) {
            snapshot->partitions[i] =
                (struct shared_labels){ tree_share(&own->series), tree_share(&own->postings) };
        }
    }
    return snapshot;
}

void label_snapshot_free(struct label_snapshot *snapshot)
{
    for (uint32_t i = 0; snapshot != NULL && i < snapshot->index->keyspace->count; i++) {
        tree_free(&snapshot->index->heap, &snapshot->partitions[i].series);
        tree_free(&snapshot->index->heap, &snapshot->partitions[i].postings);
    }
    mem_free(snapshot);
}

void label_snapshot_find(const struct label_snapshot *snapshot, uint32_t partition,
                         const struct label_search *search, struct buffer *keys)
{
    struct label_index *index = snapshot->index;
    const struct shared_labels *own = &snapshot->partitions[partition];
    if (own->series.root == NULL) {
        return;
    }
    uint64_t broken = seals_broken;
    find(&(struct finder){ index, snapshot->database, search, own->series, own->postings }, keys);
    if (UNLIKELY(seals_broken != broken)) {
        forget(index, &index->partitions[partition]);
    }
}
