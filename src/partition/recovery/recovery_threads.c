/*
 * recovery_threads.c — recovers partitions in parallel on worker threads, called lanes.  See
 * recovery_internal.h.
 *
 *   spread    each lane gets a copy of the main recovery's state (`whole`), with counters at zero
 *   jobs      a group's snapshots, or a batch of records; those of one partition stay in order
 *   gather    waits for all jobs; the lanes' partitions and counters are added to `whole`
 *
 * The state is spread automatically when the first job after a gather is submitted.
 */
#include "partition/recovery/recovery_internal.h"

#include "base/assert.h"
#include "base/mem.h"
#include "io/linux/io_startup_load_threads.h"

#include <errno.h>
#include <stdio.h>

enum {
    LANES_MAX = 32,
    /* The bytes of log records that are handed to a recovery thread in one job. */
    BATCH_BYTES = 256 << 10,
    /* The number of jobs for each recovery thread: one is being filled, one is running, and the
     * others are queued. */
    JOBS = IO_LOAD_THREAD_JOBS + 2,
    /* The most log records whose keys are prefetched together. */
    FETCH_MAX = PIPELINE_BATCH,
    ERROR_BYTES = 512,
};

/* The record type that marks a committed entry, which only has to be applied.  AOF_MARK can be
 * reused for this, because the log reader never returns such records. */
static const enum aof_type COMMITTED = AOF_MARK;

struct job {
    /* The snapshot files of one group to load, or NULL if the job is a batch of log records. */
    const struct snapshot_file *files;
    uint32_t files_count;
    /* The log records to replay.  Each is stored as a struct aof_record, then its body, padded to 8
     * bytes. */
    struct buffer records;
};

struct lane {
    struct recovery recovery;
    struct recovery_result result;
    struct shard shard;
    char error[ERROR_BYTES];
    _Atomic(int) status;
    struct job jobs[JOBS];
    /* The index of the job that the main thread is filling.  The worker thread does not touch that
     * job. */
    uint32_t filling;
};

struct recovery_lanes {
    struct recovery *whole;
    struct io_load_threads *threads;
    bool is_spread;
    uint32_t count;
    struct lane lanes[] COUNTED_BY(count);
};

/* ── a worker thread ─────────────────────────────────────────────────────────────────────────── */

static size_t record_bytes(const struct aof_record *record)
{
    return sizeof(*record) + (record->body.size + 7) / 8 * 8;
}

/* Returns the log record that is stored at `at` in a job's buffer.  Its body follows it there. */
static struct aof_record record_at(const char *at)
{
    struct aof_record record;
    memcpy(&record, at, sizeof(record));
    record.body.data = at + sizeof(record);
    return record;
}

/* Prefetches the keys that the next few log records need, and returns the address just after those
 * records. */
static const char *fetch(const struct lane *lane, const char *at, const char *end)
{
    struct slice entries[FETCH_MAX];
    uint32_t count = 0;
    while (at < end && count < FETCH_MAX) {
        struct aof_record record = record_at(at);
        if (record.type == AOF_ENTRY || record.type == COMMITTED) {
            entries[count++] = record.body;
        }
        at += record_bytes(&record);
    }
    shard_fetch_recovered(&lane->shard, entries, count);
    return at;
}

static int apply(struct lane *lane, const struct aof_record *record)
{
    struct entry entry;
    if (entry_decode(record->body, &entry) && replay_apply(&lane->shard, &entry)) {
        return 0;
    }
    (void)snprintf(lane->error, sizeof(lane->error),
                   "the log has an entry of partition %u that this version cannot apply",
                   record->group);
    return -EINVAL;
}

static int replay(struct lane *lane, const struct buffer *records)
{
    const char *at = records->data;
    const char *end = at + records->size;
    const char *fetched = at;
    int status = 0;
    while (at < end && status == 0) {
        if (at == fetched) {
            fetched = fetch(lane, at, end);
        }
        struct aof_record record = record_at(at);
        status = record.type == COMMITTED ? apply(lane, &record)
                                          : recovery_replay(&lane->recovery, &record);
        at += record_bytes(&record);
    }
    return status;
}

static void run(void *context, uint32_t at, void *argument)
{
    struct recovery_lanes *lanes = context;
    struct lane *lane = &lanes->lanes[at];
    const struct job *job = argument;
    if (lane->status < 0) {
        /* After a failure the thread skips all further jobs, because they depend on the failed
         * one. */
        return;
    }
    if (job->files != NULL) {
        recovery_load_group(&lane->recovery, job->files, job->files_count);
        lane->status = lane->recovery.has_foreign ? -EINVAL : 0;
    } else {
        lane->status = replay(lane, &job->records);
    }
}

/* ── creating and freeing ────────────────────────────────────────────────────────────────────── */

struct recovery_lanes *recovery_lanes_new(struct recovery *whole, uint32_t count)
{
    count = count < LANES_MAX ? count : LANES_MAX;
    struct recovery_lanes *lanes = mem_zalloc(sizeof(*lanes) + count * sizeof(lanes->lanes[0]));
    lanes->whole = whole;
    lanes->count = count;
    lanes->threads = io_load_threads_new(count, run, lanes);
    if (lanes->threads == NULL) {
        mem_free(lanes);
        return NULL;
    }
    uint32_t partitions = whole->shard->keyspace.count;
    for (uint32_t i = 0; i < count; i++) {
        shard_borrow(&lanes->lanes[i].shard, whole->shard);
        /* Each recovery thread owns the range of partitions for which lane_of returns its lane. */
        lanes->lanes[i].shard.replay = (struct replay){
            .first = (i * partitions + count - 1) / count,
            .end = ((i + 1) * partitions + count - 1) / count,
            .share_bytes = whole->shard->replay.share_bytes / count,
        };
    }
    return lanes;
}

void recovery_lanes_free(struct recovery_lanes *lanes)
{
    if (lanes == NULL) {
        return;
    }
    /* The threads' results are gathered first, so that nothing that a failed thread has allocated
     * is leaked. */
    (void)recovery_lanes_gather(lanes);
    io_load_threads_free(lanes->threads);
    for (uint32_t i = 0; i < lanes->count; i++) {
        struct lane *lane = &lanes->lanes[i];
        shard_give_back(&lane->shard);
        buffer_free(&lane->recovery.aux);
        for (uint32_t j = 0; j < JOBS; j++) {
            buffer_free(&lane->jobs[j].records);
        }
    }
    mem_free(lanes);
}

/* ── distributing and collecting work ────────────────────────────────────────────────────────── */

static struct lane *lane_of(struct recovery_lanes *lanes, uint32_t group)
{
    uint32_t partitions = lanes->whole->shard->keyspace.count;
    ASSERT(group < partitions);
    return &lanes->lanes[(uint64_t)group * lanes->count / partitions];
}

static void spread(struct recovery_lanes *lanes)
{
    const struct recovery *whole = lanes->whole;
    for (uint32_t i = 0; i < lanes->count && !lanes->is_spread; i++) {
        struct lane *lane = &lanes->lanes[i];
        struct buffer aux = lane->recovery.aux;
        lane->recovery = *whole;
        lane->recovery.aux = aux;
        lane->recovery.lanes = NULL;
        lane->recovery.rejected = NULL;
        lane->recovery.rejected_count = 0;
        lane->recovery.shard = &lane->shard;
        lane->recovery.result = &lane->result;
        lane->recovery.error = lane->error;
        lane->recovery.error_size = sizeof(lane->error);
        lane->recovery.member.shard = &lane->shard;
        lane->recovery.member.lanes = NULL;
        lane->recovery.member.applied = 0;
        lane->recovery.member.skipped = 0;
        lane->result = (struct recovery_result){ 0 };
        lane->shard.keyspace = whole->shard->keyspace;
        lane->shard.keyspace.changes = (struct key_changes){ 0 };
        lane->shard.damaged_count = 0;
    }
    lanes->is_spread = true;
}

static void gather_rejected(struct recovery *whole, struct recovery *from)
{
    uint32_t count = whole->rejected_count + from->rejected_count;
    if (from->rejected_count > 0) {
        whole->rejected = mem_realloc(whole->rejected, count * sizeof(struct rejected));
        memcpy(whole->rejected + whole->rejected_count, from->rejected,
               from->rejected_count * sizeof(struct rejected));
        whole->rejected_count = count;
        mem_free(from->rejected);
    }
}

static void gather_lane(struct recovery *whole, struct lane *lane)
{
    struct recovery *from = &lane->recovery;
    struct recovery_result *result = whole->result;
    result->snapshots += lane->result.snapshots;
    result->snapshot_keys += lane->result.snapshot_keys;
    result->snapshots_rejected += lane->result.snapshots_rejected;
    result->records += lane->result.records;
    result->skipped += lane->result.skipped;
    stamp_hear(&whole->shard->clock, lane->shard.clock.last);
    whole->member.applied += from->member.applied;
    whole->member.skipped += from->member.skipped;
    if (from->newest_sequence > whole->newest_sequence) {
        whole->newest_sequence = from->newest_sequence;
        whole->member.newest_ms = from->member.newest_ms;
        result->newest_ms = lane->result.newest_ms;
    }
    if (from->covered_sequence > whole->covered_sequence) {
        whole->covered_sequence = from->covered_sequence;
    }
    gather_rejected(whole, from);
    whole->has_foreign |= from->has_foreign;
    discards_take(&whole->shard->discards, &lane->shard.discards);
    whole->shard->damaged_count += lane->shard.damaged_count;
}

static void put(struct recovery_lanes *lanes, struct lane *lane)
{
    io_load_threads_put(lanes->threads, (uint32_t)(lane - lanes->lanes),
                        &lane->jobs[lane->filling]);
    /* The next job in the ring can be reused, because io_load_threads_put guarantees that it has
     * finished. */
    lane->filling = (lane->filling + 1) % JOBS;
    lane->jobs[lane->filling].files = NULL;
    lane->jobs[lane->filling].records.size = 0;
}

int recovery_lanes_gather(struct recovery_lanes *lanes)
{
    struct recovery *whole = lanes->whole;
    struct keyspace *keyspace = &whole->shard->keyspace;
    if (!lanes->is_spread) {
        return 0;
    }
    lanes->is_spread = false;
    for (uint32_t i = 0; i < lanes->count; i++) {
        if (lanes->lanes[i].jobs[lanes->lanes[i].filling].records.size > 0) {
            put(lanes, &lanes->lanes[i]);
        }
    }
    io_load_threads_drain(lanes->threads);
    for (uint32_t i = 0; i < keyspace->count; i++) {
        keyspace->partitions[i] = lane_of(lanes, i)->shard.keyspace.partitions[i];
    }
    int status = 0;
    for (uint32_t i = 0; i < lanes->count; i++) {
        struct lane *lane = &lanes->lanes[i];
        gather_lane(whole, lane);
        if (lane->status < 0 && status == 0) {
            status = lane->status;
            (void)snprintf(whole->error, whole->error_size, "%s", lane->error);
        }
    }
    return status;
}

/* ── work ────────────────────────────────────────────────────────────────────────────────────── */

bool recovery_lanes_failed(const struct recovery_lanes *lanes)
{
    for (uint32_t i = 0; i < lanes->count; i++) {
        if (lanes->lanes[i].status < 0) {
            return true;
        }
    }
    return false;
}

void recovery_lanes_load(struct recovery_lanes *lanes, const struct snapshot_file *files,
                         uint32_t count)
{
    spread(lanes);
    struct lane *lane = lane_of(lanes, files[0].group);
    struct job *job = &lane->jobs[lane->filling];
    ASSERT(job->records.size == 0);
    job->files = files;
    job->files_count = count;
    put(lanes, lane);
}

void recovery_lanes_replay(struct recovery_lanes *lanes, const struct aof_record *record)
{
    spread(lanes);
    struct lane *lane = lane_of(lanes, record->group);
    struct buffer *records = &lane->jobs[lane->filling].records;
    size_t size = record_bytes(record);
    char *to = buffer_reserve(records, size);
    memcpy(to, record, sizeof(*record));
    slice_copy(to + sizeof(*record), record->body);
    records->size += size;
    if (records->size >= BATCH_BYTES) {
        put(lanes, lane);
    }
}

void recovery_lanes_apply(struct recovery_lanes *lanes, uint32_t partition, struct slice entry)
{
    struct aof_record record = { .type = COMMITTED, .group = (uint16_t)partition, .body = entry };
    recovery_lanes_replay(lanes, &record);
}
