/*
 * tier.c — see tier.h.  Order: creating and freeing, counting, the room for values, switching off,
 * the event loop, snapshots.
 */
#include "partition/disk_tier/tier.h"

#include "base/assert.h"
#include "base/compare.h"
#include "base/mem.h"
#include "io/log.h"
#include "partition/memory_corruption.h"
#include "partition/shard.h"
#include "replication/consensus.h"
#include "storage/kv/kv_digest.h"
#include "storage/kv/kv_entry.h"
#include "storage/kv/kv_flush.h"

#include <errno.h>

enum {
    /* Values that can move to disk always get at least 1/ROOM_SHARE_MIN of the memory, so that
     * writes continue whatever else uses it. */
    ROOM_SHARE_MIN = 16,
    /* At startup, values from snapshot files may fill 1/START_SHARE of the memory.  Replaying the
     * log adds more. */
    START_SHARE = 4,
    /* Partitions that are being received from other nodes may together use 1/ARRIVING_SHARE of the
     * free room for values. */
    ARRIVING_SHARE = 4,
    /* Values for a waiting request may exceed the memory limit by 1/OVERDRAFT_SHARE of it, which a
     * container has to spare beside that limit. */
    OVERDRAFT_SHARE = 8,
    UNSAVED_BYTES_MIN = 1 << 20,
    /* The number of keys that are counted in one iteration of the event loop, after `max-data` is
     * switched on. */
    COUNT_ENTRIES = 2048,
    /* The number of keys that are scanned for values to load back from disk in one iteration of the
     * event loop, after `max-data` is switched off. */
    DRAIN_ENTRIES = 256,
    /* The pause before a failed snapshot is tried again. */
    RETRY_MS = 2000,
    SLOW_READ_MS = 100,
    /* The fixed cost of a snapshot file: syncing it takes as long as writing this many bytes. */
    FILE_COST_BYTES = 1 << 20,
};

static const uint64_t ROOM_ANY = UINT64_C(1) << 60;

static uint64_t minus(uint64_t a, uint64_t b)
{
    return a - min_u64(a, b);
}

/* ── creating and freeing ────────────────────────────────────────────────────────────────────── */

static void on_load(struct cold_files *files, uint32_t partition, uint64_t hash, uint64_t bytes)
{
    struct tier *tier = OWNER_OF(files, struct tier, files);
    tier->counts.values.movable_bytes += bytes;
    tier->counts.memory_bytes += bytes;
    tier->loads++;
    unloader_note_load(&tier->unloader, (struct cold_key){ hash, partition }, bytes,
                       tier->reads.loading_ticket);
}

void tier_init(struct tier *tier, struct shard *shard, struct log *log)
{
    *tier = (struct tier){
        .shard = shard,
        .log = log,
        .files = { .io = shard->io, .hash_seed = shard->keyspace.hash_seed },
        .unloader.shard = shard,
        .room_max = ROOM_ANY,
        .unsaved_min = UNSAVED_BYTES_MIN,
        .failures = mem_zalloc(shard->keyspace.count * sizeof(*tier->failures)),
    };
    cold_reads_init(&tier->reads, &shard->keyspace);
}

void tier_stop(struct tier *tier)
{
    tier->files.is_stopping = true;
}

void tier_deinit(struct tier *tier)
{
    ASSERT(tier->files.busy == 0);
    tier_stop(tier);
    tier->files.on_load = NULL;
    tier->shard->tier = NULL;
    tier->shard->keyspace.cold_reads = NULL;
    cold_reads_deinit(&tier->reads);
    log_ahead_deinit(&tier->ahead);
    unloader_deinit(&tier->unloader);
    mem_free(tier->failures);
}

/* Sets shard->tier and keyspace.cold_reads while values may be kept on disk, and clears them
 * otherwise.  They stay NULL during recovery, when the keyspace is not yet the one that will be
 * served. */
static void show(struct tier *tier)
{
    bool is_in_use =
        tier->files.on_load != NULL &&
        (tier->is_on || tier->files.count > 0 || tier->reads.jobs_count > 0 ||
         tier->reads.has_news || tier->is_count_due || tier->is_behind || tier->is_stuck);
    tier->shard->tier = is_in_use ? tier : NULL;
    tier->shard->keyspace.cold_reads = is_in_use ? &tier->reads : NULL;
}

void tier_configure(struct tier *tier, bool is_on, uint64_t memory_limit)
{
    if (is_on && (!tier->is_on || memory_limit < tier->memory_limit)) {
        /* Any amount of values that no snapshot file holds yet is tolerated until they have been
         * counted. */
        tier->inherited_bytes = ROOM_ANY;
        tier->surplus_bytes = 0;
    }
    tier->is_count_due |= is_on != tier->is_on;
    tier->is_on = is_on;
    tier->memory_limit = memory_limit;
    show(tier);
}

struct snapshot_tier tier_for_start(struct tier *tier)
{
    uint64_t bytes = tier->memory_limit != 0 ? tier->memory_limit / START_SHARE : ROOM_ANY;
    tier->allowance = (int64_t)min_u64(bytes, tier->room_max);
    return (struct snapshot_tier){ tier->is_on ? &tier->files : NULL, &tier->allowance };
}

static void spoil(struct tier *tier, uint32_t partition)
{
    struct shard *shard = tier->shard;
    if (!shard->groups[partition].is_damaged) {
        spoiled_partition(shard, partition, shard->groups[partition].applied);
        keyspace_report_replaced(&shard->keyspace, partition);
    }
}

/* A partition with an unreadable value is marked as corrupt, because recovery may have applied log
 * entries without that value. */
void tier_started(struct tier *tier)
{
    for (uint32_t i = 0; i < tier->shard->keyspace.count; i++) {
        const struct kv_tier_stats *stats = kv_tier_stats(tier->shard->keyspace.partitions[i]);
        if (stats != NULL && stats->is_unreadable) {
            spoil(tier, i);
        }
    }
    tier->files.on_load = on_load;
    show(tier);
}

/* A partition that is being received gets only a share of the free room, because its values cannot
 * be unloaded until it is complete. */
uint64_t tier_spare_bytes(const struct tier *tier)
{
    return minus(tier->room_bytes, tier->counts.values.movable_bytes) / ARRIVING_SHARE /
           TRANSFERS_MAX;
}

/* ── counting ────────────────────────────────────────────────────────────────────────────────── */

static void count_partition(struct tier *tier, uint32_t partition, struct tier_counts *sum)
{
    const struct kv *kv = tier->shard->keyspace.partitions[partition];
    const struct kv_tier_stats *own = kv_tier_stats(kv);
    bool is_damaged = tier->shard->groups[partition].is_damaged;
    sum->values.movable_bytes += own->movable_bytes;
    sum->values.unsaved_bytes += is_damaged ? 0 : own->unsaved_bytes;
    sum->values.cold_keys += own->cold_keys;
    sum->values.cold_bytes += own->cold_bytes;
    sum->values.stub_bytes += own->stub_bytes;
    sum->values.is_counted &= own->is_counted;
    sum->staying_bytes += own->stub_bytes - own->cold_bytes - own->movable_bytes;
    sum->held_bytes += is_damaged ? own->unsaved_bytes : kv_tier_held_bytes(kv);
    struct file_failure *failure = &tier->failures[partition];
    if (is_damaged) {
        /* A damaged partition's failed snapshot is forgotten, because the partition is going to be
         * replaced. */
        *failure = (struct file_failure){ 0 };
    }
    sum->failing_bytes += failure->retry_ms != 0 ? own->unsaved_bytes : 0;
    sum->spoiled_bytes += failure->has_bad_value ? own->unsaved_bytes : 0;
}

/* Recomputes tier->counts from all partitions.  It also enables or disables tiering in each
 * partition, as `max-data` requires. */
static void count(struct tier *tier)
{
    const struct keyspace *keyspace = &tier->shard->keyspace;
    struct tier_counts sum = { .values.is_counted = true };
    bool is_sweeping = false;
    for (uint32_t i = 0; i < keyspace->count; i++) {
        struct kv *kv = keyspace->partitions[i];
        const struct kv_tier_stats *own = kv_tier_stats(kv);
        if (own == NULL && tier->is_on) {
            kv_tier_begin(kv);
        } else if (own != NULL && !tier->is_on && own->cold_keys == 0) {
            kv_tier_end(kv);
        }
        sum.memory_bytes += kv_stats(kv)->memory_bytes;
        sum.staying_bytes += kv_stats(kv)->data_bytes;
        is_sweeping |= kv_has_flushed(kv);
        if (kv_tier_stats(kv) != NULL) {
            count_partition(tier, i, &sum);
        }
    }
    tier->counts = sum;
    /* A sweep changes the counts although no entry is applied, so they are out of date at once. */
    tier->entries_applied = is_sweeping ? UINT64_MAX : tier->shard->entries_applied;
    tier->replacements = keyspace->replacements;
    tier->is_count_due = false;
}

/* Counts a batch of existing keys into the tier's statistics, after `max-data` was set on a node
 * that already has keys. */
static void count_keys(struct tier *tier)
{
    const struct keyspace *keyspace = &tier->shard->keyspace;
    uint64_t left = COUNT_ENTRIES;
    for (uint32_t i = 0; i < keyspace->count && left > 0; i++) {
        struct kv *kv = keyspace->partitions[i];
        if (kv_tier_stats(kv) != NULL && !kv_tier_stats(kv)->is_counted) {
            uint64_t entries = kv_has_flushed(kv) ? left : kv_stats(kv)->keys;
            kv_tier_count(kv, (uint32_t)left);
            left = minus(left, entries);
        }
    }
    tier->is_count_due = true;
}

static void note_failed_reads(struct tier *tier)
{
    struct shard *shard = tier->shard;
    tier->failed_reads = tier->files.stats.failed_reads;
    for (uint32_t i = 0; i < shard->keyspace.count; i++) {
        const struct kv_tier_stats *stats = kv_tier_stats(shard->keyspace.partitions[i]);
        if (stats == NULL || !stats->is_unreadable || shard->groups[i].is_damaged) {
            continue;
        }
        bool has_peers = consensus_replica(shard->consensus, i)->has_others;
        log_event(tier->log, LOG_ERROR, "value_unreadable", LOG_SELDOM, LOG_U64("partition", i),
                  LOG_STR("meaning", has_peers ? "the partition is fetched from another replica"
                                               : "its key answers an error; a restart gets it back "
                                                 "from the older snapshot and the log"));
        if (has_peers) {
            spoil(tier, i);
        }
    }
}

/* ── the room for values ─────────────────────────────────────────────────────────────────────── */

static uint64_t room_of(const struct tier *tier)
{
    const struct tier_counts *counts = &tier->counts;
    if (tier->memory_limit == 0) {
        return tier->room_max;
    }
    uint64_t taken = tier->other_bytes + counts->held_bytes +
                     minus(counts->memory_bytes, counts->values.movable_bytes);
    uint64_t room = max_u64(minus(tier->memory_limit, taken), tier->memory_limit / ROOM_SHARE_MIN);
    return min_u64(room, tier->room_max);
}

static uint64_t eighth_of(const struct tier *tier)
{
    return max_u64(tier->room_bytes, tier->unsaved_min) / 8;
}

/* Returns the bytes of values that no snapshot file holds yet, but that do not count against the
 * memory for values, because they were written while the memory limit was higher. */
static uint64_t excused_of(const struct tier *tier)
{
    return minus(min_u64(tier->inherited_bytes, tier->counts.values.unsaved_bytes),
                 6 * eighth_of(tier));
}

/* When this node becomes a leader, raises the amount of values not yet in a snapshot file at which
 * writes wait.  Otherwise all writes would stall until snapshots have saved a quarter of the memory
 * for values. */
static void note_leading(struct tier *tier, uint64_t unsaved)
{
    uint32_t leaders_count = tier->shard->consensus->leaders_count;
    if (!tier->wants_file) {
        tier->surplus_bytes = 0;
    } else if (leaders_count > tier->leaders_count) {
        tier->surplus_bytes = min_u64(minus(unsaved, 7 * eighth_of(tier)), 3 * eighth_of(tier));
    }
    tier->leaders_count = leaders_count;
}

/* Decides from the amount of values that no snapshot file holds yet whether a snapshot is needed,
 * and whether writes wait or are refused.  Returns true if writes were waiting, and may now
 * resume. */
static bool judge(struct tier *tier)
{
    ASSERT(tier->saving_percent <= 100);
    uint64_t unsaved = tier->is_on ? tier->counts.values.unsaved_bytes : 0;
    uint64_t eighth = eighth_of(tier);
    uint64_t ahead = min_u64(tier->saving_bytes, eighth / 4 * 3) / 100;
    bool lacks_disk = aof_is_full(tier->shard->aof) || tier_lacks_disk(tier);
    uint64_t failing = lacks_disk ? unsaved : tier->counts.failing_bytes;
    bool has_held = tier_holds_writes(tier);
    tier->wants_file = unsaved > tier->room_bytes / 4 * 3;
    if (tier->counts.values.is_counted) {
        tier->inherited_bytes = excused_of(tier) > 0 ? min_u64(tier->inherited_bytes, unsaved) : 0;
    }
    unsaved = minus(unsaved, excused_of(tier));
    note_leading(tier, unsaved);
    uint64_t mark = 7 * eighth + tier->surplus_bytes;
    tier->is_behind = unsaved + ahead * (100 - tier->saving_percent) > mark;
    tier->is_stuck = tier->is_on && failing > 6 * eighth;
    /* Entries are still accepted when the log is full, because it has room for little more than the
     * deletions that end the shortage. */
    bool is_log_full = aof_is_full(tier->shard->aof);
    /* Partitions with a corrupt value do not count.  They get no snapshot until they are repaired,
     * and the repair needs their log entries. */
    uint64_t savable = minus(unsaved, tier->counts.spoiled_bytes);
    tier->shard->consensus->takes_no_entries = savable > 9 * eighth && !is_log_full;
    tier->shard->consensus->takes_no_entries |= tier->shard->files == FILES_DISPLACED;
    return has_held && !tier_holds_writes(tier);
}

static uint64_t excess_of(const struct tier *tier)
{
    return minus(tier->counts.values.movable_bytes,
                 tier->room_bytes + excused_of(tier) + tier->counts.held_bytes);
}

void tier_sample(struct tier *tier, uint64_t allocated)
{
    if (tier->shard->tier != NULL) {
        count(tier);
        tier->other_bytes = minus(allocated, tier->counts.memory_bytes);
        tier->drain.partition %= tier->shard->keyspace.count;
        unloader_wake(&tier->unloader);
    }
}

uint64_t tier_unload_all(struct tier *tier)
{
    count(tier);
    uint64_t before = tier->counts.values.cold_keys;
    if (tier->is_on) {
        unloader_take_all(&tier->unloader);
    }
    count(tier);
    return tier->counts.values.cold_keys - before;
}

/* ── switching off ───────────────────────────────────────────────────────────────────────────── */

struct draining {
    struct buffer keys;
    uint32_t partition;
};

static void want_if_cold(void *context, uint64_t hash, const struct kv_entry *entry)
{
    struct draining *draining = context;
    if (kv_entry_is_stub(entry)) {
        cold_keys_add(&draining->keys, draining->partition, hash);
    }
}

/* Returns true if more values should be loaded back from disk, after `max-data` was switched off.
 * There is only one scan of the keys for each memory sample (tier_sample), because an unreadable
 * value stays on disk. */
static bool may_drain(const struct tier *tier)
{
    return !tier->is_on && tier->counts.values.cold_keys > 0 &&
           tier->drain.partition < tier->shard->keyspace.count &&
           cold_reads_are_done(&tier->reads, tier->drain.ticket);
}

static void drain(struct tier *tier)
{
    ASSERT(!tier->is_on);
    ASSERT(tier->drain.partition < tier->shard->keyspace.count);
    struct draining draining = { .partition = tier->drain.partition };
    const struct kv *kv = tier->shard->keyspace.partitions[draining.partition];
    if (kv_tier_stats(kv) == NULL ||
        !kv_range(kv, &tier->drain.position, UINT64_MAX, DRAIN_ENTRIES, want_if_cold, &draining)) {
        tier->drain.partition++;
        tier->drain.position = 0;
    }
    tier->drain.ticket = cold_reads_ask(&tier->reads, &draining.keys, /* is_urgent= */ false);
}

/* ── the event loop ──────────────────────────────────────────────────────────────────────────── */

/* Checks, at most every SLOW_READ_MS, whether a read of a value from disk is taking too long.
 * Returns true at each check that finds the disk slow. */
static bool time_reads(struct tier *tier)
{
    if (tier->shard->timer_ms < tier->timed_ms + SLOW_READ_MS) {
        return false;
    }
    uint64_t now_ns = io_clock_ns(tier->files.io);
    tier->timed_ms = tier->shard->timer_ms;
    tier->is_slow = false;
    for (uint32_t i = 0; i < tier->reads.count; i++) {
        uint64_t took_ns = now_ns - cold_read_began_ns(tier->reads.slots[i].read);
        tier->is_slow |= took_ns / 1000000 >= SLOW_READ_MS;
    }
    return tier->is_slow;
}

bool tier_is_found_slow(const struct tier *tier)
{
    return tier_is_slow(tier) && tier->timed_ms == tier->shard->timer_ms;
}

bool tier_take_reads(struct tier *tier)
{
    if (LIKELY(tier->reads.count == 0) && !tier->reads.has_news) {
        tier->is_slow = false;
        return false;
    }
    bool has_news = cold_reads_step(&tier->reads);
    if (has_news) {
        log_ahead_sweep(&tier->ahead, tier->shard, &tier->reads);
    }
    return time_reads(tier) || has_news;
}

/* Resets the memory accounting for blocking reads of values from disk.  Values that no snapshot
 * file holds yet hold back writes when they exceed the memory for values, and do not count against
 * reads. */
static void spot_reads_reset(struct tier *tier)
{
    const struct tier_counts *counts = &tier->counts;
    struct cold_reads *reads = &tier->reads;
    uint64_t room = max_u64(tier->room_bytes + excused_of(tier), counts->values.unsaved_bytes) +
                    counts->held_bytes;
    reads->excess_bytes = (int64_t)(counts->values.movable_bytes - room);
    reads->spot_bytes = reads->spot_assured = reads->request_bytes = 0;
    reads->is_refusing = false;
}

bool tier_step(struct tier *tier)
{
    struct shard *shard = tier->shard;
    if (UNLIKELY(tier->failed_reads != tier->files.stats.failed_reads)) {
        note_failed_reads(tier);
    }
    if (UNLIKELY(!tier->counts.values.is_counted)) {
        count_keys(tier);
    }
    if (tier->is_count_due || tier->entries_applied != shard->entries_applied ||
        tier->replacements != shard->keyspace.replacements) {
        count(tier);
    }
    tier->room_bytes = tier->is_on ? room_of(tier) : ROOM_ANY;
    uint64_t freed = unloader_step(&tier->unloader, tier->room_bytes, excess_of(tier),
                                   tier->memory_limit / OVERDRAFT_SHARE);
    tier->counts.values.movable_bytes = minus(tier->counts.values.movable_bytes, freed);
    tier->counts.memory_bytes = minus(tier->counts.memory_bytes, freed);
    spot_reads_reset(tier);
    if (UNLIKELY(may_drain(tier))) {
        drain(tier);
    }
    show(tier);
    return judge(tier);
}

/* Values that were loaded from disk since the last tier_step do not count as work, although it
 * could unload them.  A waiting read may run in every iteration of the event loop, and would load
 * them again each time. */
bool tier_has_work(const struct tier *tier)
{
    return UNLIKELY(tier != NULL) &&
           (tier->reads.has_news || tier->is_count_due || !tier->counts.values.is_counted ||
            may_drain(tier) || tier->unloader.has_more);
}

/* ── snapshots ───────────────────────────────────────────────────────────────────────────────── */

/* No snapshot is worthwhile on a full disk, because the remaining space is for the snapshots that
 * let old log segments be deleted (snapshot/schedule.h). */
double tier_file_worth(const struct tier *tier, uint32_t partition)
{
    const struct shard *shard = tier->shard;
    const struct kv *kv = shard->keyspace.partitions[partition];
    const struct kv_tier_stats *own = kv_tier_stats(kv);
    if (own == NULL || !own->is_counted || shard->groups[partition].is_damaged ||
        shard->timer_ms < max_u64(tier->failures[partition].retry_ms, tier->disk_retry_ms) ||
        aof_is_full(shard->aof)) {
        return 0;
    }
    return (double)own->unsaved_bytes / (double)(kv_stats(kv)->data_bytes + FILE_COST_BYTES);
}

void tier_note_saving(struct tier *tier, uint32_t partition, uint32_t percent)
{
    const struct kv_tier_stats *own = kv_tier_stats(tier->shard->keyspace.partitions[partition]);
    tier->saving_bytes = own != NULL ? own->unsaved_bytes - own->fresh_bytes : 0;
    tier->saving_percent = percent < 100 ? percent : 100;
}

void tier_note_saved(struct tier *tier, uint32_t partition, int error)
{
    ASSERT(partition < tier->shard->keyspace.count);
    /* After a disk error this partition waits longer than the others, so that another one is tried
     * first.  A smaller one may fit. */
    uint64_t retry_ms = tier->shard->timer_ms + RETRY_MS;
    bool has_bad_value = error == -EHWPOISON;
    tier->failures[partition] = (struct file_failure){
        .retry_ms = error == 0      ? 0
                    : has_bad_value ? retry_ms
                                    : retry_ms + RETRY_MS / 2,
        .has_bad_value = has_bad_value,
    };
    tier->disk_retry_ms = error == 0 || has_bad_value ? 0 : retry_ms;
    if (error == 0) {
        /* Only one of the two extra allowances for values not yet in a snapshot file is reduced, or
         * no memory would be left for new writes. */
        uint64_t *excess = tier->surplus_bytes > 0 ? &tier->surplus_bytes : &tier->inherited_bytes;
        *excess = minus(*excess, tier->saving_bytes / 2);
    }
    tier->saving_bytes = 0;
    tier->is_count_due = true;
    /* No further snapshot is requested until the values that no snapshot file holds have been
     * counted again. */
    tier->wants_file = false;
    unloader_wake(&tier->unloader);
}
