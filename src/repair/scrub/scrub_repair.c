/*
 * scrub_repair.c — see scrub_repair.h.
 *
 * The next step for a damaged file is derived from the current state of the log and the snapshots,
 * no matter what has changed that state.
 */
#include "repair/scrub/scrub_repair.h"

#include "base/assert.h"
#include "base/mem.h"
#include "io/log.h"
#include "partition/recovery/recovery.h"
#include "partition/snapshot/snapshots.h"

enum {
    /* The number of repair attempts before backing off.  Releasing a damaged log segment alone
     * takes up to three rounds of snapshots. */
    ATTEMPTS_AT_ONCE = 6,
    PAUSE_FIRST_MS = 1000,
    PAUSE_DOUBLINGS_MAX = 10,
    /* The back-off stays short while writes are refused for a lost file. */
    LOSS_DOUBLINGS_MAX = 3,
};

struct scrub_flaw {
    struct file_check_file file;
    bool is_missing;
    /* True if the file was found missing or tampered with, and not merely decayed. */
    bool is_lost;
    /* True if creating an empty replacement for the missing file has failed in this pass over the
     * damaged files. */
    bool is_unnamed;
    /* True if the repair is complete except for a sync of the directory, without which a power loss
     * could bring the bad file back. */
    bool is_over;
    /* True if the snapshot was newer than its partition's when it was found.  It may then be the
     * very file whose write is about to end, which therefore does not count as its repair. */
    bool was_ahead;
};

enum need { NEED_NOTHING, NEED_TIME, NEED_META, NEED_NAME, NEED_ROUND, NEEDS };

void scrub_mend_add(struct scrub_mend *mend, const struct file_check_file *file,
                    enum scrub_flaw_kind kind)
{
    mend->flaws = mem_realloc(mend->flaws, (mend->count + 1) * sizeof(*mend->flaws));
    mend->flaws[mend->count++] = (struct scrub_flaw){ .file = *file,
                                                      .is_missing = kind == FLAW_MISSING,
                                                      .is_lost = kind != FLAW_DECAYED };
    if (file->kind == FILE_CHECK_META) {
        data_dir_copy_distrust(mend->data_dir, (unsigned)file->number);
    } else if (file->kind == FILE_CHECK_SNAPSHOT) {
        struct group *group = &mend->snapshots->shard->groups[file->group];
        group->wants_snapshot = true;
        mend->flaws[mend->count - 1].was_ahead = file->number > group->snapshot_index;
        scrub_fetch_want(&mend->fetch, file->group);
    } else {
        /* All partitions are compared, because it is unknown whose records the damaged log segment
         * held. */
        scrub_fetch_want(&mend->fetch, VERIFY_ALL);
    }
    scrub_mend_hurry(mend);
}

bool scrub_mend_has(const struct scrub_mend *mend, const struct file_check_file *file)
{
    for (uint32_t i = 0; i < mend->count; i++) {
        const struct file_check_file *has = &mend->flaws[i].file;
        if (has->kind == file->kind && has->group == file->group && has->number == file->number) {
            return true;
        }
    }
    return false;
}

bool scrub_mend_has_loss(const struct scrub_mend *mend)
{
    for (uint32_t i = 0; i < mend->count; i++) {
        const struct file_check_file *file = &mend->flaws[i].file;
        const struct group *group = &mend->snapshots->shard->groups[file->group];
        if (mend->flaws[i].is_lost &&
            (file->kind != FILE_CHECK_SNAPSHOT || file->number == group->snapshot_index)) {
            return true;
        }
    }
    return false;
}

void scrub_mend_pause(struct scrub_mend *mend, bool is_paused)
{
    mend->is_paused = is_paused;
    scrub_mend_hurry(mend);
}

void scrub_mend_finish(struct scrub_mend *mend)
{
    mend->is_finishing = true;
    scrub_mend_hurry(mend);
}

void scrub_mend_hurry(struct scrub_mend *mend)
{
    mend->attempts = 0;
    mend->retry_at_ms = 0;
    mend->obstacle = NULL;
}

void scrub_mend_deinit(struct scrub_mend *mend)
{
    ASSERT(!mend->is_busy);
    if (mend->is_naming && mend->op.kind == IO_FILE_OPEN && mend->op.result >= 0) {
        struct io_file_op op = { .kind = IO_FILE_CLOSE, .file = (int)mend->op.result };
        (void)io_file_run(mend->snapshots->io, &op);
    }
    mem_free(mend->flaws);
}

static void submit_op(struct scrub_mend *mend, struct io_file_op op)
{
    mend->op = op;
    mend->op.flags |= IO_FILE_BULK;
    mend->op.owner = mend;
    mend->is_busy = true;
    io_file_submit(mend->snapshots->io, &mend->op);
}

static void submit(struct scrub_mend *mend, enum io_file_kind kind, const char *path)
{
    submit_op(mend, (struct io_file_op){ .kind = kind, .path = path });
}

/* Creates an empty file in place of a missing log segment, so that a restart before the repair ends
 * sees the loss; a log without its first file would look as if that was released.  No segment is
 * freed meanwhile, or the empty file could appear after its segment's release, and stay. */
static enum need name_again(struct scrub_mend *mend, struct scrub_flaw *flaw)
{
    if (flaw->is_unnamed) {
        return NEED_NAME;
    }
    aof_keep_all(mend->snapshots->shard->aof, /* is_on= */ true);
    mend->is_naming = true;
    mend->named = (uint32_t)(flaw - mend->flaws);
    file_check_path(mend->dir, &flaw->file, mend->path);
    submit_op(mend, (struct io_file_op){ .kind = IO_FILE_OPEN,
                                         .path = mend->path,
                                         .flags = IO_FILE_RDWR | IO_FILE_CREATE });
    return NEED_TIME;
}

/* Takes the next step after creating an empty segment file: closes it, syncs the directory, and
 * then tells the log not to reuse the segment. */
static void name_go_on(struct scrub_mend *mend)
{
    struct aof *aof = mend->snapshots->shard->aof;
    struct scrub_flaw *flaw = &mend->flaws[mend->named];
    if (mend->op.kind == IO_FILE_OPEN && mend->op.result < 0) {
        flaw->is_unnamed = true;
    } else if (mend->op.kind == IO_FILE_OPEN) {
        flaw->is_missing = false;
        submit_op(mend, (struct io_file_op){ .kind = IO_FILE_CLOSE, .file = (int)mend->op.result });
    } else if (mend->op.kind == IO_FILE_CLOSE) {
        submit(mend, IO_FILE_SYNC_DIR, mend->dir);
    } else {
        aof_distrust(aof, flaw->file.number);
    }
    mend->is_naming = mend->is_busy;
    aof_keep_all(aof, /* is_on= */ mend->is_naming);
}

static enum need mend_segment(struct scrub_mend *mend, struct scrub_flaw *flaw)
{
    struct aof *aof = mend->snapshots->shard->aof;
    struct aof_extent extent;
    if (!aof_extent_from(aof, flaw->file.number, &extent) || extent.number != flaw->file.number) {
        return NEED_NOTHING;
    }
    if (extent.is_released && !extent.is_pinned) {
        return NEED_TIME;
    }
    if (flaw->is_missing) {
        return name_again(mend, flaw);
    }
    aof_distrust(aof, extent.number);
    bool is_rolling = aof_stats(aof).segment_number == extent.number && !aof_is_full(aof);
    return is_rolling || extent.is_released ? NEED_TIME : NEED_ROUND;
}

static enum need mend_snapshot(struct scrub_mend *mend, struct scrub_flaw *flaw)
{
    struct shard *shard = mend->snapshots->shard;
    struct group *group = &shard->groups[flaw->file.group];
    uint64_t index = flaw->file.number;
    if (consensus_replica(shard->consensus, flaw->file.group)->is_vacated) {
        /* The node has dropped this partition's group, so its files are deleted anyway. */
        return NEED_NOTHING;
    }
    if (flaw->was_ahead && index == group->snapshot_index) {
        flaw->was_ahead = false;
        group->wants_snapshot = true;
    }
    group->wants_snapshot |=
        index > group->snapshot_index ||
        (snapshots_need_older(mend->snapshots) && index == group->snapshot_index_before);
    if (group->wants_snapshot) {
        return NEED_ROUND;
    }
    if (index == group->snapshot_index_before) {
        group->snapshot_index_before = 0;
    }
    if (index == group->snapshot_index || flaw->is_missing) {
        /* Either a new snapshot has overwritten the damaged file, or the file no longer exists. */
        return NEED_NOTHING;
    }
    /* The file is assumed to be deleted from here on.  If the deletion fails, the next scrub pass
     * finds it again. */
    flaw->is_missing = true;
    file_check_path(mend->dir, &flaw->file, mend->path);
    submit(mend, IO_FILE_UNLINK, mend->path);
    return NEED_TIME;
}

static enum need mend_flaw(struct scrub_mend *mend, struct scrub_flaw *flaw)
{
    switch (flaw->file.kind) {
    case FILE_CHECK_META:
        /* The copy is looked at first, because a node that begins a log segment in every tick is
         * always writing its meta file by now. */
        if (data_dir_copy_generation(mend->data_dir, (unsigned)flaw->file.number) != 0) {
            return NEED_NOTHING;
        }
        return data_dir_is_busy(mend->data_dir) ? NEED_TIME : NEED_META;
    case FILE_CHECK_LOG:
        return mend_segment(mend, flaw);
    case FILE_CHECK_SNAPSHOT:
        return mend_snapshot(mend, flaw);
    }
    UNREACHABLE();
}

/* Returns the reason why no snapshots should be written now, or NULL if they may be. */
static const char *round_obstacle(const struct shard *shard)
{
    if (shard->damaged_count > 0 || !recovery_is_settled(shard->consensus)) {
        return "a partition lacks something";
    }
    if (shard->disputed_count > 0) {
        return "what a partition holds in memory is disputed";
    }
    return aof_is_full(shard->aof) ? "the disk is full" : NULL;
}

/* Starts the snapshots or meta file writes that the repairs need, with a back-off.  Returns the
 * reason why the repairs have to wait, or NULL. */
static const char *attempt(struct scrub_mend *mend, const bool needs[NEEDS])
{
    struct snapshots *snapshots = mend->snapshots;
    uint64_t now_ms = snapshots->shard->timer_ms;
    const char *obstacle = needs[NEED_ROUND] ? round_obstacle(snapshots->shard) : NULL;
    if (mend->is_finishing) {
        scrub_fetch_cancel(&mend->fetch);
    }
    bool is_fetching = scrub_fetch_step(&mend->fetch, needs[NEED_ROUND] && obstacle == NULL);
    /* No obstacle is reported while the replicas are being compared, because the comparison may
     * remove it. */
    obstacle = is_fetching ? NULL : obstacle;
    bool begins_round = needs[NEED_ROUND] && obstacle == NULL && !is_fetching &&
                        !snapshots->is_running && snapshots->release != RELEASE_SYNC;
    if ((begins_round || needs[NEED_META] || needs[NEED_NAME]) && now_ms >= mend->retry_at_ms) {
        mend->wants_meta = needs[NEED_META];
        if (begins_round) {
            (void)snapshots_start(snapshots);
        }
        if (++mend->attempts >= ATTEMPTS_AT_ONCE) {
            uint32_t doublings = mend->attempts - ATTEMPTS_AT_ONCE;
            uint32_t most = scrub_mend_has_loss(mend) ? LOSS_DOUBLINGS_MAX : PAUSE_DOUBLINGS_MAX;
            doublings = doublings < most ? doublings : most;
            mend->retry_at_ms = now_ms + ((uint64_t)PAUSE_FIRST_MS << doublings);
        }
    }
    if (obstacle == NULL && mend->attempts > ATTEMPTS_AT_ONCE) {
        return "new files cannot be written, or entries wait for a majority";
    }
    return obstacle;
}

void scrub_mend_step(struct scrub_mend *mend)
{
    struct log *log = mend->snapshots->log;
    bool needs[NEEDS] = { false };
    if (mend->is_naming && !mend->is_busy) {
        name_go_on(mend);
    }
    if (mend->is_paused) {
        mend->obstacle = "the data directory is not in its place";
        return;
    }
    for (uint32_t i = mend->count; i > 0 && !mend->is_busy; i--) {
        struct scrub_flaw *flaw = &mend->flaws[i - 1];
        if (flaw->is_over) {
            char name[FILE_CHECK_NAME_BYTES];
            file_check_name(&flaw->file, name);
            log_event(log, LOG_INFO, "file_mended", LOG_STR("file", name));
            mend->mended++;
            *flaw = mend->flaws[--mend->count];
            continue;
        }
        enum need need = mend_flaw(mend, flaw);
        needs[need] = true;
        if (need == NEED_NOTHING) {
            flaw->is_over = true;
            submit(mend, IO_FILE_SYNC_DIR, mend->dir);
        }
    }
    if (mend->is_busy) {
        return;
    }
    for (uint32_t i = 0; i < mend->count; i++) {
        mend->flaws[i].is_unnamed = false;
    }
    if (mend->count == 0) {
        scrub_fetch_cancel(&mend->fetch);
    }
    const char *obstacle = mend->count > 0 ? attempt(mend, needs) : NULL;
    if (obstacle != NULL && obstacle != mend->obstacle) {
        log_event(log, LOG_WARN, "mending_waits", LOG_U64("files", mend->count),
                  LOG_STR("reason", obstacle));
    }
    mend->obstacle = obstacle;
}
