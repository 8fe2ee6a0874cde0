/*
 * scrub_repair.h — replaces the damaged files that the scrub or the watch (file_watch.h) has found.
 * The identifiers call such a repair `mend`.
 *
 * A cluster member first fetches the file's data from its peers (scrub_fetch_from_peers.h).  No
 * file is patched.  Instead the node does its usual work early, until it no longer needs the file:
 *
 *   a meta file   both meta files are written again
 *   a segment     it takes no more records, and rounds of snapshots follow until it is released
 *   a snapshot    its partition gets a new one (two on a standalone node); the bad one is deleted
 *
 * So a crash in the middle leaves nothing worse than the damage itself (recovery.h).  No snapshots
 * are made from memory that may be wrong: while a partition is damaged, suspect or disputed, the
 * repair waits until the other nodes or an operator have put that right.
 *
 * Cold values (partition/disk_tier/tier.h) are not in memory.  A new snapshot reads them from the
 * old one, and fails if one of them is damaged.  A member then fetches the whole partition; on a
 * standalone node the file stays until a restart falls back to the older snapshot.
 *
 * Read next: snapshots.h.
 */
#pragma once

#include "repair/scrub/scrub_fetch_from_peers.h"
#include "storage/file_check.h"

struct data_dir;
struct scrub_flaw;
struct snapshots;

enum scrub_flaw_kind {
    /* Some bytes have gone bad on the disk. */
    FLAW_DECAYED,
    /* Somebody has truncated, overwritten or replaced the file. */
    FLAW_TAMPERED,
    FLAW_MISSING,
};

struct scrub_mend {
    /* The node's snapshot writer, not owned by this struct.  It also gives access to the store, the
     * I/O interface and the event log. */
    struct snapshots *snapshots;
    struct data_dir *data_dir;
    const char *dir;
    /* An owned array of the damaged or missing files, with at most one element for each file. */
    struct scrub_flaw *flaws;
    uint32_t count;
    uint64_t mended;
    struct scrub_fetch fetch;
    /* The number of repair attempts since the last damaged file was found. */
    uint32_t attempts;
    uint64_t retry_at_ms;
    /* The reason why the remaining repairs have to wait, or NULL if they can proceed. */
    const char *obstacle;
    /* See scrub_mend_pause and scrub_mend_finish. */
    bool is_paused, is_finishing;
    /* True if the meta files, which hold the node's identity and the member list, are to be written
     * again.  The event loop clears it when it starts that. */
    bool wants_meta;
    /* The repair's current file operation.  Its completion event names this struct as its owner. */
    struct io_file_op op;
    /* True while the file operation `op` is in progress.  The caller clears it when the completion
     * event arrives. */
    bool is_busy;
    /* True while `op` is one of the steps that create an empty file in place of the missing log
     * segment flaws[named]. */
    bool is_naming;
    uint32_t named;
    char path[FILE_CHECK_PATH_BYTES];
};

void scrub_mend_add(struct scrub_mend *mend, const struct file_check_file *file,
                    enum scrub_flaw_kind kind);
bool scrub_mend_has(const struct scrub_mend *mend, const struct file_check_file *file);
/* Returns true if a file that is missing or was tampered with awaits repair.  A partition's older
 * snapshot does not count, because a start does without it. */
bool scrub_mend_has_loss(const struct scrub_mend *mend);
/* Puts all repairs off while the data directory is not in its place. */
void scrub_mend_pause(struct scrub_mend *mend, bool is_paused);
/* Tells the repair that a stop waits for it.  From now on it does not wait for other nodes, which
 * may be stopping too. */
void scrub_mend_finish(struct scrub_mend *mend);
/* Resets the back-off, so that postponed repairs are tried again at once. */
void scrub_mend_hurry(struct scrub_mend *mend);
/* Advances the repair of the damaged files.  Call it a few times a second, and after each of its
 * I/O events. */
void scrub_mend_step(struct scrub_mend *mend);
void scrub_mend_deinit(struct scrub_mend *mend);
