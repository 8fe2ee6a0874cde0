/*
 * series_subquery.c — a node's part of a query by labels.  Its job completes the index of each
 * partition, finds the matching time series, and computes their rows, so only those travel.  It
 * reads all labels and series as of the moment at which the index is complete.
 *
 * That is the round SERIES.  The open bucket that LATEST asks for lies in a compaction's source,
 * which may be in any partition.  So two rounds come first, and each hands its answers to the next:
 *
 *   SOURCES        the sized key of each matching compaction, and the sized key of its source
 *   OPEN_BUCKETS   the sized key of each of those that has an open bucket, and its sized sample
 *
 * Those samples are older than the series, so a part uses them only for sources of other parts.
 */
#include "request/exec/query/query_internal.h"

#include "base/compare.h"
#include "base/memory_checksum.h"
#include "partition/memory/evict.h"
#include "storage/kv/kv_entry.h"
#include "storage/series/series_rules.h"
#include "storage/snapshot/cold_value_reads.h"
#include "types/timeseries/label_index.h"
#include "types/timeseries/label_result.h"
#include "types/timeseries/series_command_helpers.h"

/* As for search indexes, a build may exceed maxmemory by this share. */
enum { OVERDRAFT_SHARE = 8 };
/* The cost of looking up a key or a rule, in the units of pace_spend. */
enum { LOOKUP_COST = 128 };
/* A longer answer is measured before it is held. */
enum { UNMEASURED_BYTES_MAX = 8 << 20 };

struct series_job {
    struct query_part *part;
    struct label_index *index;
    struct keyspace *keyspace;
    /* The labels and the series as of the job's moment.  The job owns both. */
    struct label_snapshot *labels;
    struct read_view *view;
    struct label_query query;
    uint32_t partition;
    const char *error;
    /* The samples of the round OPEN_BUCKETS, by the keys of their compactions. */
    struct tree open_buckets;
    /* The most that the answer may take in this pass over the partitions. */
    size_t bytes_max;
    /* If this is not NULL, the pass only measures the answer. */
    struct label_sizes *sizes;
};

static bool goes_on(const struct series_job *job)
{
    return job->error == NULL && job->part->outcome == PART_DONE &&
           !job->part->job.pace.is_cancelled;
}

/* Waits until the value of `key` is in memory.  Those of the `later` keys are read with it. */
static void await_value(struct series_job *job, struct cold_page *page, uint32_t partition,
                        struct slice key, struct wire later)
{
    while (UNLIKELY(job->keyspace->cold_reads != NULL) && goes_on(job) &&
           cold_page_begin(page, job->keyspace, partition, key)) {
        while (later.left.size > 0 && !cold_page_is_full(page)) {
            cold_page_add(page, job->keyspace, partition, wire_text(&later));
        }
        query_job_await(&job->part->job, page);
    }
}

static bool has_room(const struct series_job *job)
{
    struct evict *evict = job->part->queries->dispatch->evict;
    return !evict_is_full(evict) || budget_is_within_overdraft(&evict->budget, OVERDRAFT_SHARE);
}

/* Unless the job has ended, the partition's index is complete on return, without a pause since. */
static void build(struct series_job *job)
{
    struct query_part *part = job->part;
    struct label_scan scan = { .partition = job->partition };
    while (goes_on(job) && !label_index_is_built(job->index, job->partition)) {
        struct cold_page page = { 0 };
        (void)pace_spend(&part->job.pace, label_scan_begin(job->index, &scan));
        if (scan.keys.size > 0 && !has_room(job)) {
            part->outcome = PART_NO_ROOM;
        }
        for (struct wire keys = wire_of(buffer_slice(&scan.keys)); keys.left.size > 0;) {
            struct slice key = wire_text(&keys);
            await_value(job, &page, job->partition, key, keys);
            if (!goes_on(job)) {
                break;
            }
            uint64_t broken = seals_broken;
            size_t work = label_scan_add(job->index, &scan, key);
            part->outcome = seals_broken != broken ? PART_DAMAGED : part->outcome;
            (void)pace_spend(&part->job.pace, work);
        }
        if (goes_on(job)) {
            label_scan_end(job->index, &scan);
        }
    }
    buffer_free(&scan.keys);
}

/* ── the moment ──────────────────────────────────────────────────────────────────────────────── */

/* Unless the job has ended, the index is complete on return for all of the part's partitions. */
static void build_all(struct series_job *job)
{
    for (bool has_built = true; has_built && goes_on(job);) {
        has_built = false;
        for (job->partition = 0; job->partition < job->keyspace->count; job->partition++) {
            if (index_partitions_has(&job->part->call->partitions, job->partition) &&
                !label_index_is_built(job->index, job->partition)) {
                build(job);
                has_built = true;
            }
        }
    }
}

static void take_moment(struct series_job *job)
{
    const struct query_call *call = job->part->call;
    struct read_view_scope scope = label_query_scope(&job->query, call->database);
    if (call->kind != ROUND_OPEN_BUCKETS) {
        build_all(job);
        job->labels = label_snapshot_take(job->index, call->database);
    }
    job->view = read_view_open(job->keyspace, scope, queries_view_budget(job->part->queries));
}

/* Returns the key's entry as of the job's moment, or NULL unless that is a series. */
static const struct kv_entry *find_series(struct series_job *job, uint32_t partition,
                                          struct slice key, bool needs_value)
{
    uint64_t hash = keyspace_hash(job->keyspace, key), now_ms = job->part->barrier.now_ms;
    if (!query_part_may_read(job->part, job->view, partition)) {
        return NULL;
    }
    const struct kv_entry *entry =
        needs_value ? read_view_find(job->view, partition, key, hash, now_ms)
                    : read_view_find_head(job->view, partition, key, hash, now_ms);
    return series_entry_error(entry) == NULL ? entry : NULL;
}

/* ── LATEST ──────────────────────────────────────────────────────────────────────────────────── */

/* Finds the key of the series that is compacted into this one, and stores its bytes in `room`. */
static bool find_source(struct slice key, const struct series *series, struct buffer *room,
                        struct slice *out_source)
{
    struct slice name;
    if (!series_source(series, &name)) {
        return false;
    }
    char *to = buffer_reserve(room, name.size + DATABASE_PREFIX_BYTES_MAX);
    *out_source = database_key(to, database_of(key), name);
    return true;
}

static void answer_source(struct series_job *job, struct slice key, const struct series *series)
{
    CLEANUP(buffer_free) struct buffer room = { 0 };
    struct slice source;
    if (find_source(key, series, &room, &source)) {
        buffer_append_sized(&job->part->answer, key);
        buffer_append_sized(&job->part->answer, source);
    }
    if (job->part->answer.size > job->part->job.budget.bytes_max) {
        job->error = label_result_too_large;
    }
}

/* Finds the bucket that `source`, a key of this part, has open for the compaction `key`. */
static bool read_open_bucket(struct series_job *job, struct slice key, struct slice source,
                             struct series_sample *out)
{
    uint32_t partition = keyspace_partition(job->keyspace, source), at = 0;
    await_value(job, &(struct cold_page){ 0 }, partition, source, wire_of(slice_from("")));
    const struct kv_entry *entry = find_series(job, partition, source, /* needs_value= */ true);
    if (entry == NULL) {
        return false;
    }
    struct series series = series_of(kv_entry_large(entry));
    bool is_open = false;
    for (struct series_rule rule; !is_open && series_rule_at(&series, at, &rule); at++) {
        is_open = slice_equal(rule.destination, database_bare(key)) &&
                  series_rule_open_bucket(&rule, out);
    }
    (void)pace_spend(&job->part->job.pace, (size_t)at * LOOKUP_COST);
    return is_open;
}

static void answer_open_bucket(struct series_job *job, struct slice key, struct slice source)
{
    struct series_sample sample;
    if (read_open_bucket(job, key, source, &sample)) {
        buffer_append_sized(&job->part->answer, key);
        buffer_append_sized(&job->part->answer, slice_make(&sample, sizeof(sample)));
    }
}

/* Finds the open bucket of a matching series, in this part or in the previous round's answers. */
static bool find_open_bucket(struct series_job *job, struct slice key, const struct series *series,
                             struct series_sample *out)
{
    CLEANUP(buffer_free) struct buffer room = { 0 };
    struct slice source;
    struct tree_item row;
    if (!job->query.range.wants_open_bucket || !find_source(key, series, &room, &source)) {
        return false;
    }
    if (index_partitions_has(&job->part->call->partitions,
                             keyspace_partition(job->keyspace, source))) {
        return read_open_bucket(job, key, source, out);
    }
    if (!tree_find(&job->open_buckets, 0, key, &row) || row.value.size != sizeof(*out)) {
        return false;
    }
    slice_copy(out, row.value);
    return true;
}

/* Goes through the answers of the previous round, if there was one. */
static void links_read(struct series_job *job, struct tree_heap *heap)
{
    const struct query_call *call = job->part->call;
    for (struct wire in = wire_of(call->statistics); in.left.size > 0 && goes_on(job);) {
        struct slice key = wire_text(&in), value = wire_text(&in);
        bool has_source = call->kind == ROUND_OPEN_BUCKETS;
        if (in.has_failed || key.size > KEY_FORM_BYTES_MAX ||
            (has_source ? value.size > KEY_FORM_BYTES_MAX
                        : value.size != sizeof(struct series_sample) ||
                              load_u64(value.data) > SERIES_TIME_MAX)) {
            job->error = queries_malformed;
            break;
        }
        job->partition = keyspace_partition(job->keyspace, has_source ? value : key);
        bool is_here = index_partitions_has(&call->partitions, job->partition);
        if (is_here && has_source) {
            answer_open_bucket(job, key, value);
        } else if (is_here) {
            (void)tree_put(heap, &job->open_buckets, &(struct tree_item){ 0, key, value });
        }
        (void)pace_spend(&job->part->job.pace, LOOKUP_COST + key.size + value.size);
    }
}

/* ── the answer ──────────────────────────────────────────────────────────────────────────────── */

static const char *answer_rows(struct series_job *job, struct slice key,
                               const struct series *series, struct label_budget budget)
{
    struct series_query *range = &job->query.range;
    range->has_open_bucket = find_open_bucket(job, key, series, &range->open_bucket);
    return job->sizes != NULL
               ? label_result_measure(&job->query, key, series, budget, job->sizes)
               : label_result_add(&job->query, key, series, budget, &job->part->answer);
}

static void answer_key(struct series_job *job, struct slice key)
{
    struct query_part *part = job->part;
    struct label_budget budget = { &part->job.pace, job->bytes_max };
    bool needs_value = job->query.kind != LABEL_QUERY_NAMES;
    const struct kv_entry *entry = find_series(job, job->partition, key, needs_value);
    if (entry == NULL) {
        return;
    }
    if (!needs_value) {
        job->error = label_result_add(&job->query, key, NULL, budget, &part->answer);
        return;
    }
    struct series series = series_of(kv_entry_large(entry));
    if (part->call->kind == ROUND_SOURCES) {
        answer_source(job, key, &series);
        return;
    }
    /* The copy stays as it is while the job pauses.  It is whole, for the sake of neighbours. */
    series.large = items_large_freeze(series.large, 0, tree_count(&series.large->ranked));
    job->error = answer_rows(job, key, &series, budget);
    items_large_thaw(series.large);
}

static void answer_partition(struct series_job *job, struct buffer *found)
{
    struct query_part *part = job->part;
    struct label_search search = { &job->query.filter, &part->job.pace,
                                   part->job.budget.bytes_max };
    struct cold_page page = { 0 };
    found->size = 0;
    label_snapshot_find(job->labels, job->partition, &search, found);
    if (found->size > search.bytes_max) {
        job->error = label_result_too_large;
    }
    for (struct wire keys = wire_of(buffer_slice(found)); keys.left.size > 0 && goes_on(job);) {
        struct slice key = wire_text(&keys);
        if (job->query.kind != LABEL_QUERY_NAMES) {
            await_value(job, &page, job->partition, key, keys);
        }
        if (goes_on(job) && pace_spend(search.pace, sizeof(struct series) + key.size)) {
            answer_key(job, key);
        }
        part->job.budget.bytes = found->size + part->answer.size;
    }
}

/* Makes one pass over the part's partitions, in the place of any earlier one. */
static void answer_all(struct series_job *job, size_t bytes_max, struct label_sizes *sizes)
{
    CLEANUP(buffer_free) struct buffer found = { 0 };
    buffer_free(&job->part->answer);
    job->bytes_max = bytes_max;
    job->sizes = sizes;
    for (job->partition = 0; job->partition < job->keyspace->count && goes_on(job);
         job->partition++) {
        if (index_partitions_has(&job->part->call->partitions, job->partition)) {
            answer_partition(job, &found);
        }
    }
}

/* Ranges that are going to be refused as too large must not take their memory first. */
static void answer_ranges(struct series_job *job)
{
    size_t bytes_max = job->part->job.budget.bytes_max;
    answer_all(job, min_u64(bytes_max, UNMEASURED_BYTES_MAX), /* sizes= */ NULL);
    if (job->error == label_result_too_large && bytes_max > UNMEASURED_BYTES_MAX) {
        job->error = NULL;
        answer_all(job, bytes_max, &(struct label_sizes){ 0 });
        answer_all(job, bytes_max, /* sizes= */ NULL);
    }
}

/* Returns true if one of the part's partitions has got other contents since keyspace.replacements
 * had this value.  The job may then have seen it empty. */
static bool was_replaced(const struct query_part *part, uint64_t since)
{
    const struct keyspace *keyspace = &part->queries->shard->keyspace;
    for (uint32_t i = 0; keyspace->replacements != since && i < keyspace->count; i++) {
        if (index_partitions_has(&part->call->partitions, i) && keyspace->replaced_at[i] > since) {
            return true;
        }
    }
    return false;
}

void series_part_run(struct query_job *running)
{
    struct query_part *part = OWNER_OF(running, struct query_part, job);
    const struct query_call *call = part->call;
    struct queries *queries = part->queries;
    struct keyspace *keyspace = &queries->shard->keyspace;
    uint64_t replacements = keyspace->replacements;
    current_request_check_faults(&queries->shard->current, call->argc, call->argv);
    if (queries->labels == NULL) {
        queries->labels = label_index_new(keyspace);
    }
    struct series_job job = { .part = part, .index = queries->labels, .keyspace = keyspace };
    part->answer.size = 0;
    part->outcome = PART_DONE;
    part->view_state = READ_VIEW_INTACT;
    if (label_query_read(call->argc, call->argv, &job.query) != NULL) {
        job.error = queries_malformed;
    }
    job.query.range.follows_8_8 = !feature_is_on(call->version, FEATURE_RANGES_8_10);
    uint64_t heap_bytes = 0;
    struct tree_heap heap = { .memory_bytes = &heap_bytes };
    job.open_buckets.kind = TREE_SORTED;
    take_moment(&job);
    links_read(&job, &heap);
    if (call->kind == ROUND_SERIES && job.query.kind == LABEL_QUERY_RANGES) {
        answer_ranges(&job);
    } else if (call->kind != ROUND_OPEN_BUCKETS) {
        answer_all(&job, part->job.budget.bytes_max, /* sizes= */ NULL);
    }
    read_view_close(job.view);
    label_snapshot_free(job.labels);
    tree_free(&heap, &job.open_buckets);
    (void)tree_reclaim(&heap, UINT32_MAX);
    label_query_free(&job.query);
    if (was_replaced(part, replacements)) {
        part->outcome = PART_UNAVAILABLE;
    }
    if (!goes_on(&job)) {
        buffer_free(&part->answer);
    }
    if (job.error != NULL && part->outcome == PART_DONE) {
        buffer_append_text(&part->answer, job.error);
        part->outcome = PART_FAILED;
    }
}
