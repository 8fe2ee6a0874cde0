/*
 * snapshots.c — see snapshots.h.
 */
#include "partition/snapshot/snapshots.h"

#include "base/assert.h"
#include "io/io.h"
#include "io/log.h"
#include "partition/disk_tier/tier.h"
#include "partition/recovery/recovery.h"
#include "partition/snapshot/group_aux.h"
#include "replication/consensus.h"

#include <errno.h>

enum {
    SNAPSHOT_STEP_ENTRIES = 128, /* encoded in one loop iteration: some tens of microseconds */
    SNAPSHOT_RETRY_MS = 10000, /* after a failed round (disk full) before the next automatic one */
};

/* What depends on whose log it is: a lone node's, in which each partition numbers its own entries,
 * or that of Raft groups. */
struct log_rules {
    /* Both generations of files are needed, since no peer could make up for the newest.  So a new
     * file has to have a new index. */
    bool needs_older;
    bool (*needs_file)(const struct shard *shard, uint32_t partition); /* in a round */
    bool (*may_have_file)(const struct shard *shard, uint32_t partition);
    /* Notes where in the log the view stands, and among which members. */
    void (*place)(struct snapshots *snapshots, struct raft_config *out_config);
    void (*release)(struct snapshots *snapshots);
};

static const struct log_rules *rules_of(const struct snapshots *snapshots);
static bool awaits_index(const struct snapshots *snapshots);
static void round_finish(struct snapshots *snapshots);
static void release_after_file(struct snapshots *snapshots);
static void release_step(struct snapshots *snapshots);
static void group_begin_next(struct snapshots *snapshots);
static void single_begin(struct snapshots *snapshots);
static void group_write(struct snapshots *snapshots);
static void view_begin(struct snapshots *snapshots, const struct group *group);
static uint64_t first_unapplied(const struct shard *shard, uint32_t number);
static void group_end(struct snapshots *snapshots);

void snapshots_init(struct snapshots *snapshots, struct shard *shard, struct log *log,
                    const char *dir, uint64_t identity)
{
    *snapshots = (struct snapshots){
        .io = shard->io,
        .shard = shard,
        .log = log,
        .writer = dir == NULL ? NULL : snapshot_writer_new(shard->io, dir),
        .identity = identity,
        .last_ok = true,
    };
    if (dir != NULL) {
        schedule_init(&snapshots->schedule, shard);
    }
}

void snapshots_deinit(struct snapshots *snapshots)
{
    if (snapshots->writer != NULL) {
        snapshot_writer_free(snapshots->writer);
    }
    if (snapshots->view != NULL) {
        kv_view_end(snapshots->view);
    }
    buffer_free(&snapshots->aux);
    schedule_deinit(&snapshots->schedule);
}

int snapshots_start(struct snapshots *snapshots)
{
    if (snapshots->writer == NULL) {
        return -ENOTSUP;
    }
    if (snapshots->is_running) {
        return -EALREADY;
    }
    snapshots->is_running = true;
    snapshots->is_routine = false;
    snapshots->has_failed = false;
    snapshots->next_group = 0;
    snapshots->files = 0;
    snapshots->keys = 0;
    snapshots->bytes = 0;
    snapshots->rounds_begun++;
    snapshots->round_started_ns = io_clock_ns(snapshots->io);
    snapshots->round_started_ms = snapshots->shard->timer_ms;
    schedule_round_begins(&snapshots->schedule);
    snapshots->writes_at_round = snapshots->shard->entries_applied;
    log_event(snapshots->log, LOG_INFO, "snapshot_started",
              LOG_U64("log_bytes", aof_stats(snapshots->shard->aof).log_bytes), LOG_END);
    return 0;
}

uint64_t snapshots_round(const struct snapshots *snapshots)
{
    return snapshots->rounds_begun;
}

bool snapshots_round_done(const struct snapshots *snapshots, uint64_t round)
{
    return snapshots->rounds_done >= round;
}

bool snapshots_last_ok(const struct snapshots *snapshots)
{
    return snapshots->last_ok;
}

void snapshots_tick(struct snapshots *snapshots)
{
    if (snapshots->writer != NULL) {
        schedule_tick(&snapshots->schedule, snapshots->is_running);
    }
}

void snapshots_step(struct snapshots *snapshots)
{
    if (snapshots->writer == NULL) {
        return;
    }
    if (snapshots->release != RELEASE_NONE) {
        release_step(snapshots);
    }
    schedule_count_log(&snapshots->schedule);
    if (!snapshots->is_running && snapshots->shard->timer_ms >= snapshots->retry_at_ms &&
        schedule_is_due(&snapshots->schedule)) {
        int started = snapshots_start(snapshots);
        ASSERT(started == 0);
        snapshots->is_routine = snapshots->schedule.rounds_to_free == 0;
    }
    struct tier *tier = snapshots->shard->tier;
    if (LIKELY(!snapshots->is_running && snapshots->view == NULL && tier == NULL)) {
        return;
    }
    if (tier != NULL && snapshots->view != NULL) {
        uint64_t done = snapshot_writer_progress(snapshots->writer);
        tier_note_saving(tier, snapshots->group,
                         (uint32_t)(50 * done / (snapshots->view_bytes + 1)));
    }
    switch (snapshot_writer_state(snapshots->writer)) {
    case SNAPSHOT_IDLE: /* a round and single files take turns */
        if (snapshots->view == NULL && tier != NULL && tier->wants_file &&
            !(snapshots->is_running && snapshots->is_single)) {
            single_begin(snapshots);
        }
        if (snapshots->view == NULL && snapshots->is_running) {
            group_begin_next(snapshots);
        }
        if (snapshots->view != NULL) {
            group_write(snapshots);
        }
        break;
    case SNAPSHOT_READY:
        snapshot_writer_step(snapshots->writer, SNAPSHOT_STEP_ENTRIES);
        break;
    case SNAPSHOT_WAITING:
        break;
    case SNAPSHOT_DONE:
    case SNAPSHOT_FAILED:
        group_end(snapshots);
        break;
    }
}

bool snapshots_has_work(const struct snapshots *snapshots)
{
    if (!snapshots->is_running && snapshots->view == NULL) {
        return false;
    }
    switch (snapshot_writer_state(snapshots->writer)) {
    case SNAPSHOT_IDLE: /* else it waits for its empty entry, or for the log to be synced */
        return snapshots->view == NULL && !awaits_index(snapshots);
    case SNAPSHOT_WAITING:
        return false;
    case SNAPSHOT_READY:
    case SNAPSHOT_DONE:
    case SNAPSHOT_FAILED:
        return true;
    }
    UNREACHABLE();
}

/* ── one group ───────────────────────────────────────────────────────────────────────────────── */

static bool is_stale(const struct group *group, uint64_t applied)
{
    return applied != group->snapshot_index || (group->wants_snapshot && applied > 0);
}

/* Also when an older generation pins the log. */
static bool lone_needs_file(const struct shard *shard, uint32_t partition)
{
    const struct group *group = &shard->groups[partition];
    return is_stale(group, group->applied) || group->needed_sequence != UINT64_MAX;
}

static bool lone_may_have_file(const struct shard *shard, uint32_t partition)
{
    return shard->groups[partition].last_index + shard->groups[partition].applied > 0;
}

/* A file that is wanted anew takes the place of that with the same index. */
static bool raft_needs_file(const struct shard *shard, uint32_t partition)
{
    return is_stale(&shard->groups[partition], shard_applied(shard, partition));
}

static bool raft_may_have_file(const struct shard *shard, uint32_t partition)
{
    const struct replica *replica = consensus_replica(shard->consensus, partition);
    uint64_t applied = shard_applied(shard, partition);
    return shard->groups[partition].last_index + applied > 0 && !replica->is_purging &&
           applied == replica->applied;
}

/* Also where only the tier lacks a file: `max-data` was set later, or repair has changed a key. */
static bool needs_file(const struct snapshots *snapshots, uint32_t partition)
{
    const struct shard *shard = snapshots->shard;
    const struct kv_tier_stats *tier = kv_tier_stats(shard->keyspace.partitions[partition]);
    return !shard->groups[partition].is_damaged &&
           rules_of(snapshots)->may_have_file(shard, partition) &&
           (rules_of(snapshots)->needs_file(shard, partition) ||
            (tier != NULL && tier->unsaved_bytes > 0 && tier_is_on(shard->tier)));
}

/* The next partition has nothing applied that its newest file lacks, but will have. */
static bool awaits_index(const struct snapshots *snapshots)
{
    if (!snapshots_need_older(snapshots) ||
        snapshots->next_group == snapshots->shard->keyspace.count) {
        return false;
    }
    const struct group *group = &snapshots->shard->groups[snapshots->next_group];
    return group->applied == group->snapshot_index && group->last_index > group->applied;
}

/* Opens its view.  False: not before an empty entry has given it a new index. */
static bool group_begin(struct snapshots *snapshots, uint32_t partition, bool is_single)
{
    struct group *group = &snapshots->shard->groups[partition];
    if (group->applied == group->snapshot_index && snapshots_need_older(snapshots)) {
        if (group->last_index == group->applied) {
            shard_propose_entry(snapshots->shard, partition, ENTRY_NOOP, (struct slice){ 0 });
        }
        return false;
    }
    snapshots->group = partition;
    snapshots->is_single = is_single;
    view_begin(snapshots, group);
    return true;
}

/* Opens the view of the next group, or ends the round. */
static void group_begin_next(struct snapshots *snapshots)
{
    uint32_t count = snapshots->shard->keyspace.count;
    while (snapshots->next_group < count && !needs_file(snapshots, snapshots->next_group)) {
        snapshots->next_group++;
    }
    if (snapshots->next_group == count) {
        round_finish(snapshots);
    } else if (group_begin(snapshots, snapshots->next_group, /* is_single= */ false)) {
        snapshots->next_group++;
    }
}

static void single_begin(struct snapshots *snapshots)
{
    uint32_t best = 0;
    double most = 0;
    for (uint32_t i = 0; i < snapshots->shard->keyspace.count; i++) {
        double worth = tier_file_worth(snapshots->shard->tier, i);
        if (worth > most && needs_file(snapshots, i)) {
            best = i;
            most = worth;
        }
    }
    if (most > 0) {
        (void)group_begin(snapshots, best, /* is_single= */ true);
    }
}

static void lone_place(struct snapshots *snapshots, struct raft_config *out_config)
{
    (void)out_config;
    snapshots->view_covers = snapshots->shard->consensus->replicas[0]->applied;
    snapshots->view_sequence = snapshots->view_covers;
}

/* The partition's own `term` belongs to its newest entry, which may not be applied. */
static void raft_place(struct snapshots *snapshots, struct raft_config *out_config)
{
    const struct shard *shard = snapshots->shard;
    const struct replica *replica = consensus_replica(shard->consensus, snapshots->group);
    struct group_place place = { shard->consensus->layout, replica->applied_end };
    group_aux_encode_place(&place, &snapshots->aux);
    *out_config = replica->applied_config;
    snapshots->meta.index = replica->applied;
    snapshots->meta.term = replica->applied_term;
    snapshots->view_sequence = aof_recorded(shard->aof);
    snapshots->view_covers = first_unapplied(shard, snapshots->group) - 1;
}

/* Opens the view, and notes what it shows. */
static void view_begin(struct snapshots *snapshots, const struct group *group)
{
    const struct shard *shard = snapshots->shard;
    struct raft_config config = { .members_count = 0 };
    snapshots->aux.size = 0;
    snapshots->meta = (struct snapshot_meta){
        .identity = snapshots->identity,
        .group = snapshots->group,
        .index = group->applied,
        .term = group->term,
        .time_ms = group->time_ms,
        .stamp = shard_highest_stamp(shard),
        .sequence = aof_recorded(shard->aof),
    };
    rules_of(snapshots)->place(snapshots, &config);
    group_aux_encode(&config, &shard->sessions[snapshots->group], &snapshots->aux);
    snapshots->view_bytes = schedule_file_bytes(shard, snapshots->group);
    snapshots->kv = shard->keyspace.partitions[snapshots->group];
    snapshots->view = kv_view_begin(snapshots->kv);
    if (tier_is_on(shard->tier) && kv_tier_stats(snapshots->kv) != NULL) {
        kv_save_begin(snapshots->kv);
        snapshot_writer_keep_open(snapshots->writer, &shard->tier->files);
    }
}

/* The first record that holds, or will hold, what a partition's group has not applied yet, or the
 * meta group. */
static uint64_t first_unapplied(const struct shard *shard, uint32_t number)
{
    const struct replica *replica = consensus_replica(shard->consensus, number);
    uint64_t next = replica->applied + 1;
    if (next >= replica->queued_first) {
        return aof_recorded(shard->aof) + 1;
    }
    uint64_t sequence = shard_sequence_of(shard, replica->group, next);
    if (sequence != 0) {
        return sequence;
    }
    /* An earlier process wrote it. */
    return number == GROUP_META ? 0 : shard->groups[number].snapshot_sequence + 1;
}

/* The file may not get ahead of the log: after a power loss this partition would show writes that
 * others, and earlier ones, have lost.  So what the view shows is synced first. */
static void group_write(struct snapshots *snapshots)
{
    if (aof_stats(snapshots->shard->aof).synced_sequence <= snapshots->view_sequence) {
        aof_sync_soon(snapshots->shard->aof);
        return;
    }
    if (snapshots->is_single || snapshots->is_routine) {
        snapshot_writer_need_room(
            snapshots->writer,
            schedule_room_needed(&snapshots->schedule, snapshots->group, snapshots->view_bytes));
    }
    snapshots->meta.aux = buffer_slice(&snapshots->aux);
    snapshot_writer_begin(snapshots->writer, &snapshots->meta, snapshots->view);
}

/* The view keeps its kv alive, also one that is no longer the partition. */
static void view_end(struct snapshots *snapshots, bool is_good)
{
    struct kv_file *file = is_good ? snapshot_writer_take_file(snapshots->writer) : NULL;
    if (file != NULL && kv_tier_stats(snapshots->kv) != NULL) {
        kv_save_end(snapshots->kv, file);
        if (tier_is_on(snapshots->shard->tier) && snapshots->shard->tier->has_spare_descriptors &&
            schedule_has_room_for_views(&snapshots->schedule)) {
            kv_views_take_file(snapshots->kv);
        }
    } else {
        kv_file_unref(file);
    }
    kv_view_end(snapshots->view);
    snapshots->view = NULL;
    if (snapshots->shard->tier != NULL) {
        tier_note_saved(snapshots->shard->tier, snapshots->group,
                        is_good ? 0 : snapshot_writer_error(snapshots->writer));
    }
}

static void group_end(struct snapshots *snapshots)
{
    struct group *group = &snapshots->shard->groups[snapshots->group];
    bool is_good = snapshot_writer_state(snapshots->writer) == SNAPSHOT_DONE;
    view_end(snapshots, is_good);
    if (!is_good) {
        int error = snapshot_writer_error(snapshots->writer);
        (void)snapshot_writer_take(snapshots->writer);
        log_event(snapshots->log, LOG_ERROR, "snapshot_failed", LOG_SELDOM,
                  LOG_U64("group", snapshots->group),
                  LOG_STR("error", error == -EHWPOISON ? "a value is damaged" : strerror(-error)),
                  LOG_END);
        if (!snapshots->is_single) {
            snapshots->has_failed = true;
            round_finish(snapshots);
        }
        return;
    }
    struct snapshot_meta meta = snapshot_writer_take(snapshots->writer);
    if (!snapshots->is_single) {
        snapshots->files++;
        snapshots->keys += meta.keys;
        snapshots->bytes += meta.bytes;
    }
    log_event(snapshots->log, LOG_DEBUG, "snapshot_file_done", LOG_U64("group", snapshots->group),
              LOG_U64("index", meta.index));
    if (meta.index < group->snapshot_index) {
        return; /* another node's snapshot has taken the group further meanwhile */
    }
    group->wants_snapshot = false;
    if (meta.index == group->snapshot_index) {
        return;
    }
    /* The generation before is now the older of the two: the log is needed from behind it. */
    if (group->snapshot_index != 0) {
        group->needed_sequence = group->snapshot_sequence + 1;
    }
    group->snapshot_index_before = group->snapshot_index;
    group->snapshot_index = meta.index;
    group->snapshot_sequence = snapshots->view_covers;
    schedule_file_done(&snapshots->schedule, snapshots->group, snapshots->view_bytes);
    if (snapshots->is_single || tier_is_on(snapshots->shard->tier)) {
        release_after_file(snapshots);
    }
}

/* ── the log in front of the snapshots ───────────────────────────────────────────────────────── */

/* The least of `sequence` and what the partitions' snapshots need. */
static uint64_t needed_by_groups(const struct shard *shard, uint64_t sequence)
{
    for (uint32_t i = 0; i < shard->keyspace.count; i++) {
        if (shard->groups[i].needed_sequence < sequence) {
            sequence = shard->groups[i].needed_sequence;
        }
    }
    return sequence;
}

static void lone_release(struct snapshots *snapshots)
{
    struct shard *shard = snapshots->shard;
    uint64_t next = shard->consensus->replicas[0]->applied + 1;
    aof_release(shard->aof, needed_by_groups(shard, next));
}

static void raft_release(struct snapshots *snapshots)
{
    snapshots->release = RELEASE_MEMBERS;
    release_step(snapshots);
}

static const struct log_rules *rules_of(const struct snapshots *snapshots)
{
    static const struct log_rules lone = { true, lone_needs_file, lone_may_have_file, lone_place,
                                           lone_release };
    static const struct log_rules raft = { false, raft_needs_file, raft_may_have_file, raft_place,
                                           raft_release };
    return snapshots->shard->consensus->is_lone ? &lone : &raft;
}

bool snapshots_need_older(const struct snapshots *snapshots)
{
    return rules_of(snapshots)->needs_older;
}

static void release_log(struct snapshots *snapshots)
{
    if (snapshots->shard->damaged_count == 0) { /* else the log shows it to the next start */
        rules_of(snapshots)->release(snapshots);
    }
}

/* A release costs a member a sync, and frees only whole segments.  So one for each is enough. */
static void release_after_file(struct snapshots *snapshots)
{
    uint64_t segment = aof_stats(snapshots->shard->aof).segment_number;
    if (segment != snapshots->segment_at_release && snapshots->release == RELEASE_NONE) {
        snapshots->segment_at_release = segment;
        release_log(snapshots);
    }
}

/* A group whose newest snapshot holds all that is applied does without the one before: what it
 * might still lack its peers have. */
static void settle_needed(struct shard *shard)
{
    for (uint32_t i = 0; i < shard->keyspace.count; i++) {
        struct group *group = &shard->groups[i];
        const struct replica *replica = consensus_replica(shard->consensus, i);
        if (replica->applied <= group->snapshot_index) {
            uint64_t first = first_unapplied(shard, i);
            bool is_needed = first <= aof_recorded(shard->aof) || replica->width > 1;
            group->needed_sequence = is_needed ? first : UINT64_MAX;
        }
    }
}

static bool members_are_written(const struct snapshots *snapshots)
{
    return snapshots->members_index == snapshots->shard->consensus->members->index;
}

void snapshots_members_written(struct snapshots *snapshots, uint64_t index)
{
    snapshots->members_index = index;
}

static void release_begin(struct snapshots *snapshots)
{
    struct shard *shard = snapshots->shard;
    struct consensus *consensus = shard->consensus;
    settle_needed(shard);
    uint64_t needed = first_unapplied(shard, GROUP_META);
    needed = needed_by_groups(shard, needed);
    snapshots->release_sequence = needed;
    snapshots->release_synced = consensus_rewrite_hard_states(consensus, needed);
    snapshots->release = RELEASE_SYNC;
}

/* A vacated replica's files go before the log that says so. */
static bool has_purging(const struct consensus *consensus)
{
    for (uint32_t i = 0; i < consensus->count; i++) {
        if (consensus->replicas[i]->is_purging) {
            return true;
        }
    }
    return false;
}

static void release_step(struct snapshots *snapshots)
{
    struct aof *aof = snapshots->shard->aof;
    if (snapshots->release == RELEASE_MEMBERS) {
        if (!members_are_written(snapshots) || !recovery_is_settled(snapshots->shard->consensus) ||
            has_purging(snapshots->shard->consensus)) {
            return;
        }
        release_begin(snapshots);
    }
    if (aof_stats(aof).synced_sequence <= snapshots->release_synced) {
        aof_sync_soon(aof);
        return;
    }
    snapshots->release = RELEASE_NONE;
    log_event(snapshots->log, LOG_DEBUG, "log_released",
              LOG_U64("before", snapshots->release_sequence));
    aof_release(aof, snapshots->release_sequence);
}

/* ── the round ───────────────────────────────────────────────────────────────────────────────── */

static void round_finish(struct snapshots *snapshots)
{
    snapshots->is_running = false;
    snapshots->rounds_done = snapshots->rounds_begun;
    snapshots->last_ok = !snapshots->has_failed;
    snapshots->last_duration_ms =
        (io_clock_ns(snapshots->io) - snapshots->round_started_ns) / 1000000;
    if (snapshots->has_failed) {
        snapshots->retry_at_ms = snapshots->shard->timer_ms + SNAPSHOT_RETRY_MS;
        schedule_round_fails(&snapshots->schedule);
        return;
    }
    schedule_round_done(&snapshots->schedule, snapshots->bytes);
    aof_set_reserve(snapshots->shard->aof, schedule_reserve_bytes(snapshots->shard));
    snapshots->last_done_ms = snapshots->shard->now_ms;
    release_log(snapshots);
    log_event(snapshots->log, LOG_INFO, "snapshot_done", LOG_U64("files", snapshots->files),
              LOG_U64("keys", snapshots->keys), LOG_U64("bytes", snapshots->bytes),
              LOG_U64("took_ms", snapshots->last_duration_ms), LOG_END);
}
