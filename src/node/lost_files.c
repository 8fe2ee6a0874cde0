/*
 * lost_files.c — see lost_files.h.
 */
#include "node/lost_files.h"

#include "io/log.h"
#include "node/node.h"
#include "replication/consensus.h"

/* A stop gives up on a repair that has made no progress for this long. */
enum { STOP_PATIENCE_MS = 10000 };

/* Once writes are refused, they stay so until the files have been looked at and saved again. */
static enum files_state state_of(const struct node *node)
{
    const struct scrub_mend *mend = &node->scrub.mend;
    const struct file_watch *watch = &node->lost_files.watch;
    if (watch->displaced != NULL ||
        (node->shard.files == FILES_DISPLACED && !file_watch_is_settled(watch))) {
        return FILES_DISPLACED;
    }
    bool is_stuck = mend->obstacle != NULL || node->shard.files != FILES_KEPT;
    return is_stuck && scrub_mend_has_loss(mend) ? FILES_UNSAVED : FILES_KEPT;
}

static const char *reason_of(const struct node *node)
{
    const char *displaced = node->lost_files.watch.displaced;
    const char *obstacle = node->scrub.mend.obstacle;
    return displaced != NULL  ? displaced
           : obstacle != NULL ? obstacle
                              : "the data is not saved again yet";
}

const char *lost_files_reason(const struct node *node)
{
    return node->shard.files != FILES_KEPT ? reason_of(node) : NULL;
}

static void set_displaced(struct node *node, bool is_displaced)
{
    io_bar_paths(node->io, is_displaced);
    aof_deny_room(node->shard.aof, is_displaced);
    node->shard.consensus->takes_no_entries = is_displaced;
    scrub_mend_pause(&node->scrub.mend, is_displaced);
}

void lost_files_step(struct node *node)
{
    file_watch_step(&node->lost_files.watch);
    enum files_state before = node->shard.files;
    if (UNLIKELY(before == FILES_DISPLACED || node->lost_files.watch.displaced != NULL)) {
        set_displaced(node, node->lost_files.watch.displaced != NULL);
    }
    enum files_state state = state_of(node);
    if (LIKELY(state == FILES_KEPT && before == FILES_KEPT)) {
        return;
    }
    struct lost_files *lost = &node->lost_files;
    const char *cause =
        state == FILES_DISPLACED ? lost->watch.displaced : node->scrub.mend.obstacle;
    node->shard.files = state;
    if (state == FILES_KEPT) {
        lost->logged_cause = NULL;
        log_event(node->log, LOG_INFO, "files_usable", LOG_STR("writes", "accepted"));
    } else if (cause != NULL && cause != lost->logged_cause) {
        lost->logged_cause = cause;
        log_event(node->log, LOG_ERROR, "files_lost", LOG_STR("data_dir", node->config->data_dir),
                  LOG_STR("reason", reason_of(node)), LOG_STR("writes", "refused"),
                  LOG_STR("meaning", "memory may be the only copy: do not restart this node"));
    }
}

/* A node without peers only writes what it had accepted before.  Holding that back would block the
 * reads that wait for it, and with them a backup. */
bool lost_files_hold_log(const struct node *node)
{
    return UNLIKELY(node->shard.files == FILES_DISPLACED) && node->cluster.members.count > 1;
}

static bool is_making_progress(struct node *node)
{
    struct lost_files *lost = &node->lost_files;
    const struct snapshots *snapshots = &node->snapshots;
    uint64_t progress = lost->watch.reads + node->scrub.mend.mended + snapshots->rounds_done +
                        snapshots->bytes + snapshot_writer_progress(snapshots->writer);
    if (progress != lost->progress) {
        lost->progress = progress;
        lost->progress_ms = node->shard.timer_ms;
    }
    return node->shard.timer_ms < lost->progress_ms + STOP_PATIENCE_MS;
}

bool lost_files_let_stop(struct node *node)
{
    struct lost_files *lost = &node->lost_files;
    struct scrub_mend *mend = &node->scrub.mend;
    if (node->cluster.data_dir == NULL || node->cluster.has_left) {
        return true;
    }
    if (!lost->is_stopping) {
        lost->is_stopping = true;
        lost->progress_ms = node->shard.timer_ms;
        file_watch_ask(&lost->watch);
        scrub_mend_finish(mend);
    }
    if (mend->count == 0 && mend->mended != lost->mended) {
        lost->mended = mend->mended;
        file_watch_ask(&lost->watch);
    }
    bool is_displaced = lost->watch.displaced != NULL;
    bool is_saving =
        mend->count > 0 && !is_displaced && (mend->obstacle == NULL || node->snapshots.is_running);
    if ((is_saving || !file_watch_is_settled(&lost->watch)) && is_making_progress(node)) {
        return false;
    }
    lost->has_failed = is_displaced || scrub_mend_has_loss(mend);
    if (lost->has_failed) {
        log_event(node->log, LOG_ERROR, "stop_unsaved", LOG_STR("data_dir", node->config->data_dir),
                  LOG_STR("reason", reason_of(node)));
    }
    return true;
}
