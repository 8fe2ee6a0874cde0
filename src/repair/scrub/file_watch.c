/*
 * file_watch.c — see file_watch.h.  Order: changed files, a look, the event loop's side.
 *
 *   INSPECTING  ->  LOCKING ...             if the lock or the directory is a new one
 *               ->  LISTING  ->  DELETING   if a snapshot is missing, or segments may be left over
 */
#include "repair/scrub/file_watch.h"

#include "base/array.h"
#include "base/timer_wakeup_coalescing.h"
#include "io/log.h"
#include "partition/snapshot/snapshots.h"
#include "repair/scrub/scrub.h"
#include "storage/data_dir.h"
#include "storage/data_dir_lock.h"
#include "storage/wal/aof_format.h"

#include <errno.h>

static const uint64_t NS_PER_MS = 1000000;

static void report(struct file_watch *watch, const struct file_check_file *file, bool is_missing,
                   const char *detail)
{
    scrub_report_loss(watch->scrub, file, is_missing, detail);
    file_watch_ask(watch); /* Whatever took this file has probably taken others. */
}

/* ── changed files ───────────────────────────────────────────────────────────────────────────── */

static void changed_add(struct file_watch *watch, const struct file_check_file *file)
{
    for (uint32_t i = 0; i < watch->changed_count; i++) {
        const struct file_check_file *has = &watch->changed[i];
        if (has->kind == file->kind && has->group == file->group && has->number == file->number) {
            watch->changed[i] = *file;
            return;
        }
    }
    ARRAY_RESERVE(watch->changed, watch->changed_count, watch->changed_capacity, 16);
    watch->changed[watch->changed_count++] = *file;
}

static bool may_read(const struct file_watch *watch)
{
    if (!watch->is_hurried && watch->credit_bytes <= 0) {
        return false;
    }
    return watch->is_reading ? !watch->file_check.is_busy
                             : watch->changed_count > 0 && watch->displaced == NULL;
}

static void read_step(struct file_watch *watch)
{
    struct file_check *check = &watch->file_check;
    if (!watch->is_reading) {
        const struct file_check_file *file = &watch->changed[--watch->changed_count];
        watch->is_reading = needed_files_have(&watch->needed, file);
        if (watch->is_reading) {
            file_check_begin(check, file);
        }
        return;
    }
    watch->reads++;
    enum file_check_verdict verdict = file_check_step(check);
    if (verdict == FILE_CHECK_PENDING) {
        return;
    }
    watch->is_reading = false;
    if (verdict == FILE_CHECK_DAMAGED && needed_files_have(&watch->needed, &check->file)) {
        report(watch, &check->file, /* is_missing= */ false, check->detail);
    }
    file_check_end(check);
}

/* ── a look ──────────────────────────────────────────────────────────────────────────────────── */

static void submit(struct file_watch *watch, enum file_watch_stage stage, struct io_file_op op)
{
    watch->stage = stage;
    watch->op = op;
    watch->op.flags |= IO_FILE_UNBARRED;
    watch->op.owner = watch;
    watch->is_busy = true;
    io_file_submit(watch->file_check.io, &watch->op);
}

static void look_begin(struct file_watch *watch)
{
    struct needed_files *needed = &watch->needed;
    needed_files_select(needed, watch->wants_all);
    watch->wants_look = watch->wants_all = false;
    needed->items[needed->count] =
        (struct io_inspected){ .name = DIR_LOCK_NAME, .file = watch->lock->file };
    submit(watch, WATCH_INSPECTING,
           (struct io_file_op){ .kind = IO_FILE_INSPECT,
                                .path = watch->scrub->mend.dir,
                                .file = watch->lock->directory,
                                .data = needed->items,
                                .size = needed->count + 1 });
}

/* A missing snapshot is judged only against a listing. */
static void judge_files(struct file_watch *watch)
{
    struct needed_files *needed = &watch->needed;
    bool needs_list = false;
    for (uint32_t i = 0; i < needed->count; i++) {
        const struct file_check_file *file = &needed->files[i].file;
        const char *detail = NULL;
        enum needed_verdict verdict = needed_files_judge(needed, i, &detail);
        if (verdict == NEEDED_MISSING && file->kind == FILE_CHECK_SNAPSHOT) {
            needs_list = true;
        } else if (verdict == NEEDED_CHANGED) {
            changed_add(watch, file);
        } else if (verdict != NEEDED_FINE) {
            report(watch, file, verdict == NEEDED_MISSING, detail);
        }
    }
    if (needs_list || (watch->may_have_strays && watch->scrub->mend.count == 0)) {
        submit(watch, WATCH_LISTING,
               (struct io_file_op){
                   .kind = IO_FILE_LIST, .path = watch->scrub->mend.dir, .list = &watch->names });
    }
}

static const char *displacement_of(const struct file_watch *watch, enum io_place place)
{
    if (place == IO_PLACE_EMPTY) {
        return "the data directory has been deleted or renamed";
    }
    if (place == IO_PLACE_OTHER) {
        return "the path of the data directory leads to another directory";
    }
    if (place == IO_PLACE_SUCCESSOR && needed_files_are_found(&watch->needed)) {
        /* It may be a backup that is meant for the next start. */
        return "a directory with other data has taken the place of the data directory";
    }
    return needed_files_are_foreign(&watch->needed)
               ? "the data directory holds a meta file of another node"
               : NULL;
}

/* An inspection that fails proves nothing, and changes nothing. */
static void on_inspected(struct file_watch *watch, int64_t place)
{
    if (place < 0) {
        return;
    }
    const char *displaced = displacement_of(watch, (enum io_place)place);
    const struct io_inspected *lock = &watch->needed.items[watch->needed.count];
    bool lacks_lock = lock->size == -ENOENT || (lock->size >= 0 && !lock->is_held);
    if (displaced != NULL) {
        watch->displaced = displaced;
    } else if (place == IO_PLACE_SUCCESSOR || lacks_lock) {
        dir_lock_begin(watch->lock, /* takes_directory= */ place == IO_PLACE_SUCCESSOR);
        submit(watch, WATCH_LOCKING, dir_lock_op(watch->lock));
    } else if (watch->displaced != NULL) {
        watch->displaced = NULL;
        watch->may_have_strays = true;
        file_watch_ask(watch);
    } else {
        judge_files(watch);
    }
}

static void on_locked(struct file_watch *watch)
{
    int error = watch->lock->error;
    if (error == -EWOULDBLOCK) {
        watch->is_ousted = true;
        watch->displaced = "another process has taken the data directory";
        return;
    }
    if (error == -ENOENT) {
        /* A working directory that has been deleted can still be opened as ".". */
        watch->displaced = displacement_of(watch, IO_PLACE_EMPTY);
        return;
    }
    log_event(watch->scrub->mend.snapshots->log, LOG_WARN, "lock_renewed", LOG_SELDOM,
              error < 0 ? LOG_ERRNO("error", error) : LOG_SKIP);
    if (error < 0 && watch->lock->takes_directory) {
        watch->displaced = "the node cannot write to the new data directory";
    } else if (watch->displaced == NULL) {
        judge_files(watch);
    } else if (error == 0) {
        file_watch_ask(watch);
    }
}

/* The log takes a segment for deleted when its path leads nowhere.  If that file stayed while later
 * ones go, the next start would see a gap.  The listing has the oldest segment first. */
static void stray_delete(struct file_watch *watch)
{
    const struct scrub_mend *mend = &watch->scrub->mend;
    struct file_check_file file = { .kind = FILE_CHECK_LOG };
    struct aof_extent oldest;
    size_t at = 0;
    while (at < watch->names.size && !aof_name_parse(watch->names.data + at, &file.number)) {
        at += strlen(watch->names.data + at) + 1;
    }
    watch->may_have_strays = at < watch->names.size &&
                             aof_extent_from(mend->snapshots->shard->aof, 0, &oldest) &&
                             file.number < oldest.number;
    if (watch->may_have_strays) {
        file_check_path(mend->dir, &file, watch->path);
        submit(watch, WATCH_DELETING,
               (struct io_file_op){ .kind = IO_FILE_UNLINK, .path = watch->path });
    }
}

static void on_listed(struct file_watch *watch)
{
    const struct needed_files *needed = &watch->needed;
    for (uint32_t i = 0; i < needed->count; i++) {
        const struct file_check_file *file = &needed->files[i].file;
        if (file->kind == FILE_CHECK_SNAPSHOT && needed->items[i].size == -ENOENT &&
            needed_files_have(needed, file) &&
            !needed_snapshot_is_superseded(needed, file, buffer_slice(&watch->names))) {
            report(watch, file, /* is_missing= */ true, "the file is missing");
        }
    }
    if (watch->may_have_strays && watch->scrub->mend.count == 0) {
        stray_delete(watch);
    }
}

static void look_step(struct file_watch *watch)
{
    enum file_watch_stage stage = watch->stage;
    int64_t result = watch->op.result;
    watch->stage = WATCH_IDLE;
    switch (stage) {
    case WATCH_IDLE:
        look_begin(watch);
        break;
    case WATCH_INSPECTING:
        on_inspected(watch, result);
        break;
    case WATCH_LOCKING:
        dir_lock_on_result(watch->lock, result);
        if (watch->lock->step != DIR_LOCK_IDLE) {
            submit(watch, WATCH_LOCKING, dir_lock_op(watch->lock));
        } else {
            on_locked(watch);
        }
        break;
    case WATCH_LISTING:
        if (result >= 0) {
            on_listed(watch);
        }
        buffer_free(&watch->names);
        break;
    case WATCH_DELETING:
        watch->wants_look |= result == 0;
        break;
    }
    if (watch->stage == WATCH_IDLE) {
        needed_files_unselect(&watch->needed);
    }
}

static bool may_look(const struct file_watch *watch)
{
    return watch->stage != WATCH_IDLE ? !watch->is_busy : watch->wants_look && !watch->is_ousted;
}

/* ── the event loop's side ───────────────────────────────────────────────────────────────────── */

void file_watch_init(struct file_watch *watch, struct scrub *scrub)
{
    const struct scrub_mend *mend = &scrub->mend;
    if (mend->data_dir == NULL) {
        return;
    }
    *watch = (struct file_watch){
        .scrub = scrub,
        .lock = data_dir_lock(mend->data_dir),
        .file_check = { .io = mend->snapshots->io,
                        .dir = mend->dir,
                        .identity = mend->snapshots->identity },
    };
    watch->due_ns = grid_next(io_clock_ns(mend->snapshots->io), FILE_WATCH_MS * NS_PER_MS);
    needed_files_init(&watch->needed, mend);
}

void file_watch_deinit(struct file_watch *watch)
{
    ASSERT(!file_watch_is_busy(watch));
    if (watch->stage == WATCH_LOCKING) {
        dir_lock_on_result(watch->lock, watch->op.result);
    }
    file_check_end(&watch->file_check);
    needed_files_deinit(&watch->needed);
    buffer_free(&watch->names);
    mem_free(watch->changed);
}

void file_watch_tick(struct file_watch *watch, uint64_t now_ns)
{
    if (watch->scrub != NULL && now_ns >= watch->due_ns) {
        watch->due_ns = grid_next(now_ns, FILE_WATCH_MS * NS_PER_MS);
        watch->is_hurried = watch->is_hurried && !file_watch_is_settled(watch);
        watch->credit_bytes = watch->credit_bytes < 0 ? watch->credit_bytes : 0;
        watch->credit_bytes += (int64_t)watch->scrub->rate_bytes_per_s;
        watch->wants_look |= watch->stage == WATCH_IDLE;
    }
}

void file_watch_ask(struct file_watch *watch)
{
    watch->wants_look = watch->wants_all = watch->is_hurried = watch->scrub != NULL;
}

bool file_watch_is_settled(const struct file_watch *watch)
{
    return watch->stage == WATCH_IDLE && !watch->is_reading && !file_watch_has_work(watch);
}

bool file_watch_has_work(const struct file_watch *watch)
{
    return may_look(watch) || may_read(watch);
}

void file_watch_step(struct file_watch *watch)
{
    if (UNLIKELY(may_look(watch))) {
        look_step(watch);
    }
    if (UNLIKELY(may_read(watch))) {
        read_step(watch);
    }
}

bool file_watch_take_event(struct file_watch *watch, const struct io_event *event)
{
    if (event->kind == IO_EVENT_FILE && event->owner == &watch->file_check) {
        const struct io_file_op *op = &watch->file_check.op;
        watch->file_check.is_busy = false;
        if (op->kind == IO_FILE_READ && op->result > 0 && !watch->is_hurried) {
            watch->credit_bytes -= op->result;
        }
    } else if (event->kind == IO_EVENT_FILE && event->owner == watch) {
        watch->is_busy = false;
    } else {
        return false;
    }
    return true;
}

bool file_watch_is_busy(const struct file_watch *watch)
{
    return watch->is_busy || watch->file_check.is_busy;
}
