/*
 * lost_files.h — what a node does while it cannot replace files that it has lost
 * (repair/scrub/file_watch.h).  It keeps running, because its memory may be the only copy.
 *
 * FILES_UNSAVED: the repair is stuck.  The node refuses its own writes as on a full disk, and a
 * member hands over its leadership.  It still follows and votes, because its next start sees the
 * loss, and then trusts neither its log nor its votes.
 *
 * FILES_DISPLACED: the directory is not in its place.  The node refuses all writes, and touches no
 * path, so that nothing lands in a directory that is not its own.  A member also holds its log
 * back, as if its disk had stalled.  So it acknowledges no entry, and grants no vote.
 *
 * A stop looks at all files once more, and again after a repair, which makes new ones.  It waits
 * for as long as the repair makes progress.
 */
#pragma once

#include "repair/scrub/file_watch.h"

struct node;

struct lost_files {
    struct file_watch watch;
    /* The static text of the last `files_lost`, or NULL while writes are accepted. */
    const char *logged_cause;
    /* True once the stop has only the files left to wait for. */
    bool is_stopping;
    /* The number of repaired files when the stop last asked for a look. */
    uint64_t mended;
    /* A sum that changes while the repair works, and the time of its last change during a stop. */
    uint64_t progress, progress_ms;
    /* True if the node stops although its files lack some of its data. */
    bool has_failed;
};

/* Advances the watch, and acts on what it has found.  Call it in each turn of the loop. */
void lost_files_step(struct node *node);
/* Returns why the node refuses writes for lack of its files, or NULL if it does not. */
const char *lost_files_reason(const struct node *node);
/* Returns true while the log must not be written. */
bool lost_files_hold_log(const struct node *node);
/* Returns true when the files let the node stop.  Call it in each turn of the loop, once the stop
 * waits for nothing else. */
bool lost_files_let_stop(struct node *node);
