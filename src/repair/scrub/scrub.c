/*
 * scrub.c — see scrub.h.  The sections choose the files, evaluate each file's result, run a pass,
 * and connect to the event loop.
 */
#include "repair/scrub/scrub.h"

#include "base/assert.h"
#include "base/mem.h"
#include "io/log.h"
#include "partition/snapshot/snapshots.h"
#include "services/admin/admin.h"
#include "storage/data_dir.h"

static const uint64_t NS_PER_S = 1000000000;

/* The snapshots that one partition relied on before the directory was listed, compared with those
 * that the listing contains. */
struct scrub_group {
    /* The log indexes of the partition's expected snapshot files that the directory listing has not
     * shown.  0 means that there is no such snapshot, or that it was listed. */
    uint64_t unseen[SNAPSHOT_GENERATIONS];
    uint32_t expected, seen;
    uint64_t newest_seen;
};

static struct shard *shard_of(const struct scrub *scrub)
{
    return scrub->mend.snapshots->shard;
}

static void stage_begin(struct scrub *scrub, enum scrub_stage stage, uint64_t end)
{
    scrub->stage = stage;
    scrub->next = 0;
    scrub->end = end;
}

static void note_unread(struct scrub *scrub, const char *name, const char *detail)
{
    if (scrub->pass.unread++ == 0) {
        /* Only the first unreadable file of a pass is logged, because the reason is usually the
         * same for all. */
        log_event(scrub->mend.snapshots->log, LOG_WARN, "scrub_incomplete", LOG_STR("file", name),
                  LOG_STR("detail", detail));
    }
}

/* ── choosing the files ──────────────────────────────────────────────────────────────────────── */

static void list_begin(struct scrub *scrub)
{
    const struct shard *shard = shard_of(scrub);
    scrub->groups = mem_alloc(shard->keyspace.count * sizeof(*scrub->groups));
    for (uint32_t i = 0; i < shard->keyspace.count; i++) {
        uint64_t newest = shard->groups[i].snapshot_index;
        uint64_t before = shard->groups[i].snapshot_index_before;
        scrub->groups[i] = (struct scrub_group){
            .unseen = { newest, before },
            .expected = (newest != 0 ? 1u : 0u) + (before != 0 ? 1u : 0u),
        };
    }
    scrub->list_op = (struct io_file_op){
        .kind = IO_FILE_LIST,
        .flags = IO_FILE_BULK,
        .path = scrub->mend.dir,
        .list = &scrub->names,
        .owner = scrub,
    };
    scrub->stage = SCRUB_LIST;
    scrub->is_listing = true;
    io_file_submit(shard->io, &scrub->list_op);
}

static void list_take_name(struct scrub *scrub, const char *name)
{
    struct snapshot_file file;
    bool is_temporary = false;
    if (!snapshot_name_parse(name, &file, &is_temporary) || is_temporary ||
        file.group >= shard_of(scrub)->keyspace.count) {
        return;
    }
    struct scrub_group *group = &scrub->groups[file.group];
    for (uint32_t i = 0; i < SNAPSHOT_GENERATIONS; i++) {
        group->unseen[i] = group->unseen[i] == file.index ? 0 : group->unseen[i];
    }
    group->seen++;
    group->newest_seen = file.index > group->newest_seen ? file.index : group->newest_seen;
    scrub->files[scrub->end++] = file;
}

/* Builds the list of snapshot files to check from the directory listing.  An expected file counts
 * as missing only if the partition has fewer or only older files.  A writer deletes an old snapshot
 * before the partition learns of the new one, and it never learns of one that was fetched in
 * vain. */
static void list_take(struct scrub *scrub)
{
    uint32_t groups = shard_of(scrub)->keyspace.count;
    stage_begin(scrub, SCRUB_SNAPSHOTS, 0);
    if (scrub->list_op.result < 0) {
        note_unread(scrub, scrub->mend.dir, strerror((int)-scrub->list_op.result));
        return;
    }
    size_t most = (size_t)scrub->list_op.result + (size_t)groups * SNAPSHOT_GENERATIONS;
    scrub->files = mem_alloc(most * sizeof(*scrub->files));
    for (size_t at = 0; at < scrub->names.size; at += strlen(scrub->names.data + at) + 1) {
        list_take_name(scrub, scrub->names.data + at);
    }
    scrub->listed = scrub->end;
    for (uint32_t number = 0; number < groups; number++) {
        const struct scrub_group *group = &scrub->groups[number];
        for (uint32_t i = 0; i < SNAPSHOT_GENERATIONS; i++) {
            uint64_t index = group->unseen[i];
            if (index != 0 && (group->seen < group->expected || group->newest_seen < index)) {
                scrub->files[scrub->end++] = (struct snapshot_file){ number, index };
            }
        }
    }
}

/* Sets *out to the next file to check in the current stage.  Returns false if the stage has no more
 * files. */
static bool file_next(struct scrub *scrub, struct file_check_file *out)
{
    struct aof_extent extent;
    if (scrub->next >= scrub->end) {
        return false;
    }
    uint64_t at = scrub->next++;
    if (scrub->stage == SCRUB_META) {
        *out = (struct file_check_file){
            .kind = FILE_CHECK_META,
            .number = at,
            .generation = data_dir_copy_generation(scrub->mend.data_dir, (unsigned)at),
        };
    } else if (scrub->stage == SCRUB_SNAPSHOTS) {
        *out = (struct file_check_file){ .kind = FILE_CHECK_SNAPSHOT,
                                         .group = scrub->files[at].group,
                                         .number = scrub->files[at].index };
    } else if (aof_extent_from(shard_of(scrub)->aof, at, &extent)) {
        *out = (struct file_check_file){ .kind = FILE_CHECK_LOG,
                                         .number = extent.number,
                                         .first = extent.first,
                                         .end = extent.end };
        scrub->next = extent.number + 1;
    } else {
        return false;
    }
    return true;
}

/* ── checking a file ─────────────────────────────────────────────────────────────────────────── */

/* Returns true if the file that was just read is damaged or missing, and has not been released or
 * replaced in the meantime. */
static bool is_flaw(const struct scrub *scrub, enum file_check_verdict verdict)
{
    const struct file_check_file *file = &scrub->file_check.file;
    if (verdict == FILE_CHECK_GOOD || scrub_mend_has(&scrub->mend, file)) {
        return false;
    }
    if (file->kind == FILE_CHECK_LOG) {
        struct aof_extent extent;
        return aof_extent_from(shard_of(scrub)->aof, file->number, &extent) &&
               extent.number == file->number && (!extent.is_released || extent.is_pinned);
    }
    if (file->kind == FILE_CHECK_SNAPSHOT && verdict == FILE_CHECK_MISSING) {
        const struct group *group = &shard_of(scrub)->groups[file->group];
        return scrub->next > scrub->listed && (file->number == group->snapshot_index ||
                                               file->number == group->snapshot_index_before);
    }
    return true;
}

static void file_end(struct scrub *scrub, enum file_check_verdict verdict)
{
    const struct file_check *file_check = &scrub->file_check;
    char name[FILE_CHECK_NAME_BYTES];
    file_check_name(&file_check->file, name);
    scrub->is_reading = false;
    scrub->pass.files += verdict == FILE_CHECK_GOOD || verdict == FILE_CHECK_DAMAGED ? 1 : 0;
    if (verdict == FILE_CHECK_REFUSED) {
        note_unread(scrub, name, file_check->detail);
    } else if (verdict == FILE_CHECK_FOREIGN) {
        /* The file belongs to another data directory, and a repair would destroy it, so the scrub
         * stops reading. */
        note_unread(scrub, name, file_check->detail);
        scrub->stage = SCRUB_REPAIRING;
    } else if (is_flaw(scrub, verdict)) {
        scrub->pass.found++;
        scrub->found++;
        log_event(scrub->mend.snapshots->log, LOG_ERROR, "file_damaged", LOG_STR("file", name),
                  LOG_U64("offset", file_check->offset), LOG_STR("detail", file_check->detail));
        scrub_mend_add(&scrub->mend, &file_check->file,
                       verdict == FILE_CHECK_MISSING ? FLAW_MISSING : FLAW_DECAYED);
    }
}

void scrub_report_loss(struct scrub *scrub, const struct file_check_file *file, bool is_missing,
                       const char *detail)
{
    char name[FILE_CHECK_NAME_BYTES];
    file_check_name(file, name);
    scrub->pass.found += scrub->stage != SCRUB_IDLE;
    scrub->found++;
    log_event(scrub->mend.snapshots->log, LOG_ERROR, "file_damaged", LOG_STR("file", name),
              LOG_STR("detail", detail));
    scrub_mend_add(&scrub->mend, file, is_missing ? FLAW_MISSING : FLAW_TAMPERED);
    scrub->mend_is_due = true;
}

static void file_step(struct scrub *scrub, uint64_t now_ns)
{
    struct file_check *file_check = &scrub->file_check;
    struct aof *aof = shard_of(scrub)->aof;
    enum file_check_verdict verdict = file_check_step(file_check);
    scrub->resume_ns = now_ns;
    if (verdict != FILE_CHECK_PENDING) {
        file_end(scrub, verdict);
    } else if (file_check->file.kind == FILE_CHECK_LOG) {
        aof_set_being_read(aof, file_check->file.number == aof_stats(aof).segment_number);
    }
}

/* Accounts for a finished file operation, and delays the next one according to the rate limit.
 * Even the smallest read is charged as one disk block. */
static void file_pay(struct scrub *scrub)
{
    const struct io_file_op *op = &scrub->file_check.op;
    aof_set_being_read(shard_of(scrub)->aof, false);
    if (op->kind == IO_FILE_READ) {
        uint64_t bytes = op->result > 0 ? (uint64_t)op->result : 0;
        scrub->pass.bytes += bytes;
        scrub->read_bytes += bytes;
        bytes = bytes > IO_UNCACHED_ALIGN_BYTES ? bytes : IO_UNCACHED_ALIGN_BYTES;
        scrub->resume_ns += bytes * NS_PER_S / scrub->rate_bytes_per_s;
    }
}

/* ── a pass ──────────────────────────────────────────────────────────────────────────────────── */

static void pass_begin(struct scrub *scrub)
{
    scrub->begun++;
    scrub->since_ms = shard_of(scrub)->timer_ms;
    scrub->pass = (struct scrub_totals){ .files = 0 };
    stage_begin(scrub, SCRUB_META, DATA_DIR_COPIES);
}

static void pass_go_on(struct scrub *scrub)
{
    struct file_check_file file;
    if (scrub->stage == SCRUB_LIST) {
        list_take(scrub);
    } else if (file_next(scrub, &file)) {
        scrub->is_reading = !scrub_mend_has(&scrub->mend, &file);
        if (scrub->is_reading) {
            file_check_begin(&scrub->file_check, &file);
        }
    } else if (scrub->stage == SCRUB_META) {
        /* Segments that are created during the pass are left out, because the log may grow faster
         * than it is read. */
        uint64_t newest = aof_stats(shard_of(scrub)->aof).segment_number;
        stage_begin(scrub, SCRUB_LOG, newest != 0 ? newest + 1 : UINT64_MAX);
    } else if (scrub->stage == SCRUB_LOG) {
        list_begin(scrub);
    } else {
        scrub->stage = SCRUB_REPAIRING;
    }
}

static void pass_free(struct scrub *scrub)
{
    file_check_end(&scrub->file_check);
    buffer_free(&scrub->names);
    mem_free(scrub->groups);
    mem_free(scrub->files);
    scrub->groups = NULL;
    scrub->files = NULL;
}

static void pass_end(struct scrub *scrub)
{
    const struct shard *shard = shard_of(scrub);
    log_event(scrub->mend.snapshots->log, LOG_INFO, "scrub_done",
              LOG_U64("files", scrub->pass.files), LOG_U64("bytes", scrub->pass.bytes),
              LOG_U64("unread", scrub->pass.unread), LOG_U64("found", scrub->pass.found),
              LOG_U64("damaged", scrub->mend.count),
              LOG_U64("took_ms", shard->timer_ms - scrub->since_ms));
    pass_free(scrub);
    scrub->stage = SCRUB_IDLE;
    scrub->done = scrub->begun;
    scrub->since_ms = shard->timer_ms;
    scrub->last_done_ms = shard->now_ms;
}

/* ── the event loop's side ───────────────────────────────────────────────────────────────────── */

void scrub_init(struct scrub *scrub, struct snapshots *snapshots, struct verify *verify,
                struct data_dir *data_dir, const char *dir)
{
    *scrub = (struct scrub){
        .file_check = { .io = snapshots->io, .dir = dir, .identity = snapshots->identity },
        .mend = { .snapshots = snapshots, .data_dir = data_dir, .dir = dir },
        .since_ms = snapshots->shard->timer_ms,
    };
    scrub->mend.fetch =
        (struct scrub_fetch){ .verify = verify, .shard = snapshots->shard, .log = snapshots->log };
}

void scrub_deinit(struct scrub *scrub)
{
    ASSERT(!scrub_is_busy(scrub));
    pass_free(scrub);
    scrub_mend_deinit(&scrub->mend);
}

void scrub_tick(struct scrub *scrub)
{
    scrub->mend_is_due = scrub->mend.count > 0;
    if (scrub->mend.data_dir != NULL && scrub->stage == SCRUB_IDLE && scrub->interval_ms != 0 &&
        shard_of(scrub)->timer_ms >= scrub->since_ms + scrub->interval_ms) {
        scrub->wanted = scrub->begun + 1;
    }
}

uint64_t scrub_deadline_ns(const struct scrub *scrub)
{
    if (LIKELY(scrub->stage == SCRUB_IDLE)) {
        return scrub->wanted > scrub->begun ? 0 : UINT64_MAX;
    }
    if (scrub->stage == SCRUB_REPAIRING) {
        return scrub->mend.count == 0 || scrub->mend.obstacle != NULL ? 0 : UINT64_MAX;
    }
    return scrub->file_check.is_busy || scrub->is_listing ? UINT64_MAX : scrub->resume_ns;
}

void scrub_step(struct scrub *scrub, uint64_t now_ns)
{
    if (UNLIKELY(scrub->mend_is_due)) {
        scrub->mend_is_due = false;
        scrub_mend_step(&scrub->mend);
    }
    if (LIKELY(now_ns < scrub_deadline_ns(scrub))) {
        return;
    }
    if (scrub->stage == SCRUB_IDLE) {
        pass_begin(scrub);
    } else if (scrub->stage == SCRUB_REPAIRING) {
        pass_end(scrub);
    } else if (scrub->is_reading) {
        file_step(scrub, now_ns);
    } else {
        pass_go_on(scrub);
    }
}

bool scrub_take_event(struct scrub *scrub, const struct io_event *event)
{
    if (event->kind != IO_EVENT_FILE) {
        return false;
    }
    if (event->owner == &scrub->file_check) {
        scrub->file_check.is_busy = false;
        file_pay(scrub);
    } else if (event->owner == &scrub->mend) {
        scrub->mend.is_busy = false;
        scrub->mend_is_due = true;
    } else if (event->owner == scrub) {
        scrub->is_listing = false;
    } else {
        return false;
    }
    return true;
}

bool scrub_is_busy(const struct scrub *scrub)
{
    return scrub->file_check.is_busy || scrub->is_listing || scrub->mend.is_busy;
}

uint64_t scrub_ask(struct scrub *scrub)
{
    if (scrub->mend.data_dir != NULL) {
        scrub->wanted = scrub->begun + 1;
        scrub_mend_hurry(&scrub->mend);
    }
    return scrub->wanted;
}

bool scrub_is_done(const struct scrub *scrub, uint64_t pass)
{
    return scrub->done >= pass;
}

void scrub_answer(const struct scrub *scrub, struct reply *reply)
{
    reply_map(reply, 5);
    reply_field_integer(reply, "files", scrub->pass.files);
    reply_field_integer(reply, "bytes", scrub->pass.bytes);
    reply_field_integer(reply, "unread", scrub->pass.unread);
    reply_field_integer(reply, "found", scrub->pass.found);
    reply_field_integer(reply, "damaged", scrub->mend.count);
}
