/*
 * local_indexes.c — see local_indexes.h.
 *
 * Within a time slice, the keyspace scan and the indexes that have work take turns.  Jobs run on a
 * fiber, but a slice ends between two jobs if possible.  So only an index that is in the middle of
 * a huge document keeps a fiber, and it does not delay the other indexes.
 */
#include "search/local_indexes.h"

#include "base/array.h"
#include "base/assert.h"
#include "base/compare.h"
#include "base/database_prefix.h"
#include "base/large_value_thresholds.h"
#include "base/list.h"
#include "base/memory_checksum.h"
#include "io/linux/io_fiber.h"
#include "search/index_build_key_scan.h"
#include "storage/kv/keyspace.h"
#include "storage/kv/kv_entry.h"

enum {
    /* The extra work that the current job may do after its time slice has ended, before its fiber
     * is paused. */
    GRACE_BYTES = PACE_SLICE_BYTES / 4,
    /* Each kind of job gets priority once in this many turns, so that none starves. */
    FAIR_TURNS = 8,
    /* Writes have to wait if this many written keys are still unindexed after an index has had its
     * turn at background work. */
    CONGESTED_MARKS = 1024,
    /* Writes also have to wait if an index had unindexed keys left after this many consecutive
     * turns at background work. */
    CONGESTED_TURNS = 16,
    /* Indexing gets an extra time slice for each such number of unindexed keys.  Writes from other
     * nodes cannot be held back, so their backlog slows down the whole event loop instead. */
    MARKS_PER_EXTRA_SLICE = 32768,
    EXTRA_SLICES_MAX = 15,
    /* The limit on a node's indexes.  It leaves room for versions from before FT.ALTER, and for
     * indexes not yet known to be dropped. */
    KEPT_MAX = 3 * SEARCH_INDEXES_MAX,
};

/* The cost of a step of freeing an index, in the units of pace_spend: a fixed part, and one unit
 * for every four bytes. */
enum { FREE_COST = 512, FREED_BYTES_PER_COST = 4 };

struct kept {
    struct indexer indexer;
    struct indexes *owner;
    struct list in_busy;
    /* The fiber of the running or paused indexing job, owned by this struct.  It is NULL between
     * jobs. */
    struct io_fiber *fiber;
    bool is_paused;
    /* The cluster's stored definitions up to this revision may be too old to have the index, so its
     * absence there does not mean that it was dropped. */
    uint64_t later_than;
    uint32_t pins;
    uint32_t turns, turns_behind;
    /* Writes are held back until the total of indexed written keys (indexer.indexed) has reached
     * this number.  It is 0 if no writes have to wait. */
    uint64_t awaited;
    /* The total of written keys that had been queued for this index when the node last caught up
     * with its leaders. */
    uint64_t caught_up;
    /* This index's share of the totals of the same names in struct indexes. */
    uint64_t bytes, garbage_bytes;
};

struct indexes {
    struct indexer_shared shared;
    struct change_listener listener;
    /* All indexes that are not dropped, sorted by id and then by the length of their definition. */
    struct kept **all;
    uint32_t count, capacity;
    uint32_t formers;
    /* The packed definitions of all aliases, each preceded by its size. */
    struct buffer aliases;
    struct prefixes prefixes;
    uint64_t revision, epoch, bytes, garbage_bytes;
    uint64_t resets[PARTITIONS_MAX];
    /* The round-robin list of the indexes that may have work, and of the keyspace scan. */
    struct list busy;
    struct list walk_in_busy;
    /* An idle fiber kept for the next job, owned by this struct. */
    struct io_fiber *spare;
    /* The work done in the current time slice, in the units of pace_spend. */
    size_t spent_bytes;
    bool is_slice_over;
    uint32_t congested;
    bool has_released_writers;
    bool skips_builds;
};

static struct kept *kept_of(const struct local_index *index)
{
    return OWNER_OF((uintptr_t)index, struct kept, indexer.index);
}

static void outdated_drop(struct indexes *indexes, bool keeps_formers);

static void wake(struct kept *kept)
{
    if (list_is_empty(&kept->in_busy)) {
        list_push(&kept->owner->busy, &kept->in_busy);
    }
}

static void on_found(struct indexer *indexer)
{
    wake(kept_of(&indexer->index));
}

static void walk_wake(struct indexes *indexes)
{
    if (list_is_empty(&indexes->walk_in_busy) && !list_is_empty(&indexes->shared.builders)) {
        list_push(&indexes->busy, &indexes->walk_in_busy);
    }
}

static void writers_release(struct kept *kept)
{
    kept->owner->has_released_writers |= kept->awaited != 0;
    kept->owner->congested -= kept->awaited != 0;
    kept->awaited = 0;
    kept->turns_behind = 0;
}

/* ── changes of keys ─────────────────────────────────────────────────────────────────────────── */

static void partition_reset(struct indexes *indexes, const struct key_change *change)
{
    const struct kv *kv = indexes->shared.keyspace->partitions[change->partition];
    indexes->epoch += change->kind == CHANGE_FLUSHED;
    if (change->kind == CHANGE_FLUSHED && kv_database(kv, 0).keys == 0) {
        return;
    }
    indexes->resets[change->partition]++;
    for (uint32_t i = 0; i < indexes->count; i++) {
        indexer_rebuild(&indexes->all[i]->indexer, change->partition);
        wake(indexes->all[i]);
    }
}

static void on_change(void *context, const struct key_change *change)
{
    struct indexes *indexes = context;
    if (change->database != 0 && change->database != CHANGE_ALL_DATABASES) {
        return;
    }
    if (UNLIKELY(change->kind == CHANGE_FLUSHED || change->kind == CHANGE_REPLACED)) {
        partition_reset(indexes, change);
        return;
    }
    unsigned types = change->entry != NULL ? 1u << kv_entry_type(change->entry) : 0;
    if (change->kind == CHANGE_WRITTEN && change->way == CHANGE_BY_PUT) {
        types |= 1u << kv_flags_type(change->plan->flags);
    }
    if ((types & (1u << KV_HASH | 1u << KV_JSON)) == 0) {
        return;
    }
    for (const struct prefix *at = prefixes_match(&indexes->prefixes, database_bare(change->key));
         at != NULL; at = at->shorter) {
        if ((types >> indexer_type(at->index) & 1) != 0) {
            indexer_mark(at->index, change);
            wake(kept_of(&at->index->index));
        }
    }
}

/* ── slices ──────────────────────────────────────────────────────────────────────────────────── */

static void on_pause(struct pace *pace)
{
    struct kept *kept = OWNER_OF(pace, struct kept, indexer.pace);
    if (!kept->owner->is_slice_over) {
        kept->owner->is_slice_over = true;
        pace->spent_bytes = PACE_SLICE_BYTES - GRACE_BYTES;
    } else if (kept->fiber != NULL) {
        uint64_t broken = seals_broken;
        kept->is_paused = true;
        io_fiber_pause(kept->fiber);
        kept->is_paused = false;
        kept->indexer.foreign_checksum_failures += seals_broken - broken;
    }
}

/* Returns the kind of job that the index should run next, or JOB_KINDS if it has none. */
static enum indexer_job next_job(const struct kept *kept)
{
    uint32_t favoured = kept->turns % FAIR_TURNS;
    if (kept->indexer.index.is_dropped || kept->owner->skips_builds ||
        kept->indexer.index.schema->missing_language != NULL) {
        return JOB_KINDS;
    }
    if (favoured < JOB_KINDS && indexer_has_job(&kept->indexer, favoured)) {
        return favoured;
    }
    enum indexer_job job = JOB_MARK;
    while (job < JOB_KINDS && !indexer_has_job(&kept->indexer, job)) {
        job++;
    }
    return job;
}

static void jobs_run(void *context)
{
    struct kept *kept = context;
    enum indexer_job job = JOB_KINDS;
    while (!kept->owner->is_slice_over && (job = next_job(kept)) != JOB_KINDS) {
        indexer_run_job(&kept->indexer, job);
    }
}

/* Runs or resumes the index's jobs on a fiber.  If no fiber can be allocated, each job runs to its
 * end without pausing. */
static void work(struct indexes *indexes, struct kept *kept)
{
    kept->indexer.pace.spent_bytes = indexes->spent_bytes;
    kept->turns++;
    if (kept->is_paused) {
        io_fiber_resume(kept->fiber);
    } else {
        kept->fiber = indexes->spare != NULL ? indexes->spare : io_fiber_new();
        indexes->spare = NULL;
        if (kept->fiber != NULL) {
            io_fiber_call(kept->fiber, jobs_run, kept);
        } else {
            jobs_run(kept);
        }
    }
    indexes->spent_bytes = kept->indexer.pace.spent_bytes;
    if (!kept->is_paused) {
        io_fiber_free(indexes->spare);
        indexes->spare = kept->fiber;
        kept->fiber = NULL;
    }
}

/* Decides whether writes to the index's keys have to wait.  They are released once the keys that
 * were queued when the wait began are indexed, whatever other nodes have added meanwhile. */
static void update_backpressure(struct kept *kept)
{
    const struct indexer *indexer = &kept->indexer;
    if (indexer->indexed >= (kept->awaited != 0 ? kept->awaited : indexer->marked)) {
        writers_release(kept);
    } else if (kept->awaited == 0 && !kept->owner->has_released_writers &&
               (++kept->turns_behind >= CONGESTED_TURNS ||
                indexer->marks.count >= CONGESTED_MARKS)) {
        kept->awaited = indexer->marked;
        kept->owner->congested++;
    }
}

static bool has_job(const struct kept *kept)
{
    return kept->is_paused || next_job(kept) != JOB_KINDS;
}

static void turn(struct indexes *indexes, struct kept *kept)
{
    bool is_dropped = kept->indexer.index.is_dropped;
    bool is_to_free = is_dropped && kept->pins == 0;
    list_remove(&kept->in_busy);
    indexes->bytes -= kept->bytes;
    indexes->garbage_bytes -= kept->garbage_bytes;
    kept->indexer.pace.is_cancelled = is_to_free;
    if (has_job(kept)) {
        work(indexes, kept);
    } else if (is_to_free) {
        /* Several small indexes are freed in one time slice.  Otherwise clients could drop indexes
         * faster than they are freed. */
        indexes->spent_bytes += FREE_COST + indexer_bytes(&kept->indexer) / FREED_BYTES_PER_COST;
        indexes->is_slice_over = indexes->spent_bytes >= PACE_SLICE_BYTES;
        if (indexer_free_step(&kept->indexer)) {
            mem_free(kept);
            return;
        }
    }
    kept->bytes = indexer_bytes(&kept->indexer);
    kept->garbage_bytes = indexer_garbage_bytes(&kept->indexer);
    indexes->bytes += kept->bytes;
    indexes->garbage_bytes += kept->garbage_bytes;
    if (!is_dropped) {
        update_backpressure(kept);
    }
    if (is_to_free || has_job(kept)) {
        wake(kept);
    }
}

static void walk_turn(struct indexes *indexes)
{
    list_remove(&indexes->walk_in_busy);
    while (!indexes->is_slice_over && build_scan_can_proceed(&indexes->shared)) {
        indexes->spent_bytes += build_scan_step(&indexes->shared, &indexes->prefixes);
        indexes->is_slice_over = indexes->spent_bytes >= PACE_SLICE_BYTES;
    }
    if (indexes->is_slice_over) {
        walk_wake(indexes);
    }
}

/* Runs one time slice of indexing work.  Returns the longest backlog of unindexed keys among the
 * indexes that had a turn. */
static uint64_t slice_run(struct indexes *indexes)
{
    uint64_t backlog = 0;
    indexes->spent_bytes = PACE_SLICE_BYTES - thresholds.search_slice_bytes;
    indexes->is_slice_over = false;
    while (!indexes->is_slice_over && indexes_have_work(indexes)) {
        if (indexes->busy.next == &indexes->walk_in_busy) {
            walk_turn(indexes);
            continue;
        }
        struct kept *kept = OWNER_OF(indexes->busy.next, struct kept, in_busy);
        backlog = max_u64(backlog, kept->indexer.marks.count);
        turn(indexes, kept);
        walk_wake(indexes);
    }
    return backlog;
}

bool indexes_step(struct indexes *indexes, bool has_room)
{
    for (uint32_t i = 0; has_room && !indexes->shared.has_room && i < indexes->count; i++) {
        wake(indexes->all[i]);
    }
    indexes->shared.has_room = has_room;
    uint64_t extra = min_u64(slice_run(indexes) / MARKS_PER_EXTRA_SLICE, EXTRA_SLICES_MAX);
    for (; extra > 0; extra--) {
        (void)slice_run(indexes);
    }
    if (indexes->formers > 0) {
        outdated_drop(indexes, /* keeps_formers= */ true);
    }
    bool has_released_writers = indexes->has_released_writers;
    indexes->has_released_writers = false;
    return has_released_writers;
}

bool indexes_have_work(const struct indexes *indexes)
{
    return !list_is_empty(&indexes->busy);
}

void indexes_on_cold_reads(struct indexes *indexes)
{
    for (uint32_t i = 0; i < indexes->count; i++) {
        if (indexes->all[i]->indexer.found.count > 0) {
            wake(indexes->all[i]);
        }
    }
}

void indexes_retry(struct indexes *indexes)
{
    for (uint32_t i = 0; i < indexes->count; i++) {
        struct indexer *indexer = &indexes->all[i]->indexer;
        for (uint32_t partition = 0; indexer->in_phase[BUILD_DAMAGED] > 0; partition++) {
            if (indexer->phases[partition] == BUILD_DAMAGED) {
                indexer_rebuild(indexer, partition);
                wake(indexes->all[i]);
            }
        }
    }
}

void indexes_note_caught_up(struct indexes *indexes)
{
    for (uint32_t i = 0; i < indexes->count; i++) {
        indexes->all[i]->caught_up = indexes->all[i]->indexer.marked;
    }
}

uint64_t indexes_bytes(const struct indexes *indexes)
{
    return indexes->bytes;
}

uint64_t indexes_walked_keys(const struct indexes *indexes)
{
    return indexes->shared.walked;
}

uint64_t indexes_garbage_bytes(const struct indexes *indexes)
{
    return indexes->garbage_bytes;
}

bool indexes_are_congested(const struct indexes *indexes)
{
    return indexes->congested > 0;
}

bool indexes_delay(struct indexes *indexes, struct slice key)
{
    const struct prefix *at =
        database_of(key) == 0 ? prefixes_match(&indexes->prefixes, database_bare(key)) : NULL;
    while (at != NULL && kept_of(&at->index->index)->awaited == 0) {
        at = at->shorter;
    }
    return at != NULL;
}

/* ── definitions ─────────────────────────────────────────────────────────────────────────────── */

struct indexes *indexes_new(struct keyspace *keyspace)
{
    struct indexes *indexes = mem_zalloc(sizeof(*indexes));
    indexes->shared =
        (struct indexer_shared){ .keyspace = keyspace, .has_room = true, .wake = on_found };
    list_init(&indexes->shared.builders);
    list_init(&indexes->walk_in_busy);
    indexes->listener = (struct change_listener){ .on_change = on_change, .context = indexes };
    list_init(&indexes->busy);
    return indexes;
}

void indexes_skip_builds(struct indexes *indexes)
{
    indexes->skips_builds = true;
}

void indexes_free(struct indexes *indexes)
{
    if (indexes == NULL) {
        return;
    }
    indexes_define(indexes, NULL, 0, UINT64_MAX);
    while (indexes_have_work(indexes)) {
        (void)slice_run(indexes);
    }
    io_fiber_free(indexes->spare);
    buffer_free(&indexes->aliases);
    mem_free(indexes->all);
    mem_free(indexes);
}

static struct index_definition definition_at(const struct indexes *indexes, uint32_t at)
{
    return local_index_definition(indexes_at(indexes, at));
}

static bool has_id(const struct indexes *indexes, uint32_t at, uint64_t id)
{
    return at < indexes->count && indexes_at(indexes, at)->id == id;
}

/* Returns the position in indexes->all of the first index with this id, or where such an index
 * would be inserted. */
static uint32_t place_of(const struct indexes *indexes, uint64_t id)
{
    uint32_t low = 0;
    for (uint32_t high = indexes->count; low < high;) {
        uint32_t middle = (low + high) / 2;
        if (indexes_at(indexes, middle)->id < id) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Returns the index with exactly this definition.  If there is none, returns NULL and stores its
 * insertion position in *out_place. */
static struct kept *kept_find(const struct indexes *indexes, struct index_definition definition,
                              uint32_t *out_place)
{
    uint32_t at = place_of(indexes, definition.id);
    for (; has_id(indexes, at, definition.id) &&
           definition_at(indexes, at).packed.size <= definition.packed.size;
         at++) {
        if (index_definition_equal(definition_at(indexes, at), definition)) {
            return indexes->all[at];
        }
    }
    *out_place = at;
    return NULL;
}

static void listen_for(struct indexes *indexes, struct kept *kept)
{
    const struct search_schema *schema = kept->indexer.index.schema;
    for (uint32_t i = 0; i < schema->prefix_count; i++) {
        prefixes_add(&indexes->prefixes, schema->prefixes[i], &kept->indexer);
    }
    changes_listen(&indexes->shared.keyspace->changes, &indexes->listener);
}

/* Creates an index and inserts it at `place`.  Returns NULL if the definition is malformed. */
static struct kept *kept_add(struct indexes *indexes, struct index_definition definition,
                             uint32_t place)
{
    struct search_error error;
    struct search_schema *schema = search_schema_unpack(definition.packed, &error);
    if (schema == NULL) {
        return NULL;
    }
    struct kept *kept = mem_zalloc(sizeof(*kept));
    indexer_init(&kept->indexer, &indexes->shared, definition.id, schema);
    kept->indexer.pace.pause = on_pause;
    kept->owner = indexes;
    list_init(&kept->in_busy);
    ARRAY_RESERVE(indexes->all, indexes->count, indexes->capacity, 4);
    for (uint32_t i = indexes->count++; i > place; i--) {
        indexes->all[i] = indexes->all[i - 1];
    }
    indexes->all[place] = kept;
    listen_for(indexes, kept);
    wake(kept);
    return kept;
}

/* Returns true if the outdated index at position `at` is still needed, because its successor from
 * FT.ALTER is less completely built. */
static bool is_needed_former(const struct indexes *indexes, uint32_t at)
{
    const struct indexer *former = &indexes->all[at]->indexer;
    while (has_id(indexes, ++at, former->index.id)) {
        const struct indexer *later = &indexes->all[at]->indexer;
        if (!later->index.is_outdated) {
            return index_definition_extends(definition_at(indexes, at),
                                            local_index_definition(&former->index)) &&
                   indexer_unbuilt(former) < indexer_unbuilt(later);
        }
    }
    return false;
}

/* Drops the outdated indexes.  With keeps_formers, the oldest version of an altered index stays
 * while its successor still needs it. */
static void outdated_drop(struct indexes *indexes, bool keeps_formers)
{
    uint32_t left = 0;
    indexes->formers = 0;
    for (uint32_t i = 0; i < indexes->count; i++) {
        struct kept *kept = indexes->all[i];
        const struct local_index *index = &kept->indexer.index;
        bool is_oldest = left == 0 || !has_id(indexes, left - 1, index->id);
        if (!index->is_outdated || (keeps_formers && is_oldest && is_needed_former(indexes, i))) {
            indexes->formers += index->is_outdated;
            indexes->all[left++] = kept;
        } else {
            indexer_drop(&kept->indexer);
            indexes->garbage_bytes += kept->bytes - kept->garbage_bytes;
            kept->garbage_bytes = kept->bytes;
            writers_release(kept);
            wake(kept);
        }
    }
    if (left < indexes->count) {
        indexes->count = left;
        changes_unlisten(&indexes->shared.keyspace->changes, &indexes->listener);
        prefixes_free(&indexes->prefixes);
        for (uint32_t i = 0; i < indexes->count; i++) {
            listen_for(indexes, indexes->all[i]);
        }
    }
}

void indexes_define(struct indexes *indexes, const struct index_definition *definitions,
                    uint32_t count, uint64_t revision)
{
    indexes->revision = revision;
    for (uint32_t i = 0; i < indexes->count; i++) {
        indexes_at(indexes, i)->is_outdated |= revision > indexes->all[i]->later_than;
    }
    indexes->aliases.size = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (definitions[i].id == 0) {
            buffer_append_sized(&indexes->aliases, definitions[i].packed);
            continue;
        }
        uint32_t place = 0;
        struct kept *kept = kept_find(indexes, definitions[i], &place);
        kept = kept != NULL ? kept : kept_add(indexes, definitions[i], place);
        if (kept != NULL) {
            kept->indexer.index.is_outdated = false;
            kept->later_than = definitions[i].id - 1;
        }
    }
    outdated_drop(indexes, /* keeps_formers= */ true);
}

void indexes_drop_formers(struct indexes *indexes)
{
    if (indexes->formers > 0) {
        outdated_drop(indexes, /* keeps_formers= */ false);
    }
}

struct local_index *indexes_adopt(struct indexes *indexes, struct index_definition definition)
{
    uint32_t place = 0;
    struct kept *kept = kept_find(indexes, definition, &place);
    if (kept != NULL) {
        return &kept->indexer.index;
    }
    indexes->epoch++;
    bool is_altered = place > 0 && !indexes_at(indexes, place - 1)->is_outdated &&
                      index_definition_extends(definition, definition_at(indexes, place - 1));
    if ((definition.id > indexes->revision || is_altered) && indexes->count < KEPT_MAX) {
        kept = kept_add(indexes, definition, place);
    }
    if (kept == NULL) {
        return NULL;
    }
    kept->later_than = max_u64(definition.id - 1, indexes->revision);
    return &kept->indexer.index;
}

static struct local_index *index_named(const struct indexes *indexes, struct slice name)
{
    for (uint32_t i = indexes->count; i-- > 0;) {
        if (slice_equal(indexes_at(indexes, i)->schema->name, name)) {
            return indexes_at(indexes, i);
        }
    }
    return NULL;
}

struct local_index *indexes_find(const struct indexes *indexes, struct slice name)
{
    struct local_index *index = index_named(indexes, name);
    for (struct wire rest = wire_of(buffer_slice(&indexes->aliases));
         index == NULL && rest.left.size > 0;) {
        struct slice alias = wire_text(&rest);
        if (slice_equal(index_definition_name(alias), name)) {
            return index_named(indexes, index_alias_target(alias));
        }
    }
    return index;
}

uint32_t indexes_count(const struct indexes *indexes)
{
    return indexes->count;
}

struct local_index *indexes_at(const struct indexes *indexes, uint32_t at)
{
    return &indexes->all[at]->indexer.index;
}

uint64_t indexes_epoch(const struct indexes *indexes)
{
    return indexes->epoch;
}

/* ── for a query ─────────────────────────────────────────────────────────────────────────────── */

struct local_index *local_index_former(const struct local_index *index)
{
    const struct indexes *indexes = kept_of(index)->owner;
    for (uint32_t at = place_of(indexes, index->id); has_id(indexes, at, index->id); at++) {
        if (index_definition_extends(local_index_definition(index), definition_at(indexes, at))) {
            return indexes_at(indexes, at);
        }
    }
    return NULL;
}

void local_index_pin(struct local_index *index)
{
    kept_of(index)->pins++;
}

void local_index_unpin(struct local_index *index)
{
    struct kept *kept = kept_of(index);
    ASSERT(kept->pins > 0);
    kept->pins--;
    if (index->is_dropped || indexer_has_job(&kept->indexer, JOB_TIDY)) {
        wake(kept);
    }
}

enum index_state local_index_state(struct local_index *index, uint32_t first, uint32_t count,
                                   uint64_t now_ms)
{
    enum index_state state = indexer_state(&kept_of(index)->indexer, first, count, now_ms);
    if (state == INDEX_BEHIND) {
        /* The index must be woken here, because the expiry of a hash field causes no change
         * notification. */
        wake(kept_of(index));
    }
    return state;
}

enum index_state local_index_build(const struct local_index *index, uint32_t first, uint32_t count)
{
    return indexer_build(&kept_of(index)->indexer, first, count);
}

uint64_t local_index_arrears(const struct local_index *index)
{
    const struct kept *kept = kept_of(index);
    return kept->caught_up - min_u64(kept->caught_up, kept->indexer.indexed);
}

uint64_t local_index_resets(const struct local_index *index, uint32_t first, uint32_t count)
{
    uint64_t sum = 0;
    for (uint32_t i = first; i < first + count; i++) {
        sum += kept_of(index)->owner->resets[i];
    }
    return sum;
}

struct index_progress local_index_progress(const struct local_index *index)
{
    return indexer_progress(&kept_of(index)->indexer);
}
