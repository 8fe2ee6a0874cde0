/*
 * scrub_mend.h — damaged files are replaced.
 *
 * A member first fetches what the file held from its peers (scrub_fetch.h).  Nothing is patched;
 * the node then does what it does anyway, only now, until it can do without the file:
 *
 *   a meta file   both are written again
 *   a segment     takes no more records, and rounds of snapshots follow until it is released
 *   a snapshot    its partition gets a new one (a lone node's: two), and then the bad one goes
 *
 * So a crash in the middle finds nothing worse than the damage itself (recovery.h).  No snapshots
 * are made of memory that is in doubt: while a partition is damaged, suspect or disputed the files
 * wait until the other nodes, or an operator, have put that right.
 *
 * Cold values (partition/tier/tier.h) are not in memory: a new snapshot reads them from the old
 * one, and fails if the damage has hit one.  A member then fetches the partition; a lone node's
 * file stays until a start takes the older one.
 *
 * Read next: snapshots.h.
 */
#pragma once

#include "repair/scrub/scrub_fetch.h"
#include "storage/reread.h"

struct data_dir;
struct scrub_flaw;
struct snapshots;

struct scrub_mend {
    struct snapshots *snapshots; /* borrowed, and with it shard, io and log */
    struct data_dir *data_dir;   /* borrowed */
    const char *dir;
    struct scrub_flaw *flaws; /* owned; at most one for each file */
    uint32_t count;
    uint64_t mended;
    struct scrub_fetch fetch;
    uint32_t attempts; /* since the last flaw was found */
    uint64_t retry_at_ms;
    const char *obstacle; /* why what is left has to wait; NULL: it does not */
    bool wants_meta;      /* for the loop to take: the meta files are to be written */
    struct io_file_op op; /* its events are owned by this struct */
    bool is_busy;         /* the caller clears it when the event comes */
    bool is_naming;       /* The op helps to create the missing file of flaws[named]. */
    uint32_t named;
    char path[REREAD_PATH_BYTES];
};

void scrub_mend_add(struct scrub_mend *mend, const struct reread_file *file, bool is_missing);
bool scrub_mend_has(const struct scrub_mend *mend, const struct reread_file *file);
/* What has been put off is tried again at once. */
void scrub_mend_hurry(struct scrub_mend *mend);
/* Some times a second, and after its event. */
void scrub_mend_step(struct scrub_mend *mend);
void scrub_mend_deinit(struct scrub_mend *mend);
