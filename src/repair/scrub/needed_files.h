/*
 * needed_files.h — which files the node's next start needs, and whether an inspection
 * (io/io_inspection.h) shows one of them to be lost.  It does no I/O.
 *
 * A file's size and a few of its bytes tell whether it is still the one that the node wrote:
 *
 *   a meta file   its head has the node's identity, the generation and the file's size
 *   a snapshot    its header matches its name, and its footer has the file's size
 *   a segment     its header matches its name, it is as long as the log has made it, and it holds
 *                 what was written last.  The open one is also the very file that the log writes to
 *
 * A truncated segment grows back with the next write, around a hole.  So the open segment also has
 * to hold what had been written last at the inspection before.
 */
#pragma once

#include "io/io_inspection.h"
#include "repair/scrub/scrub_repair.h"
#include "storage/wal/aof.h"

struct needed_file {
    struct file_check_file file;
    /* The file's index in needed_files.known. */
    uint32_t slot;
    /* For a segment: its least size, and what the inspection has to find in it. */
    uint64_t bytes;
    struct aof_witness witnesses[IO_INSPECTED_WORDS];
    bool is_open;
    /* True if the segment's header was already lost at the start, which has reported that. */
    bool lacks_header;
};

struct needed_files {
    const struct scrub_mend *mend;
    /* An owned table of the versions in which files were last found sound.  Segments share slots,
     * and one that has lost its slot is only sampled again. */
    struct known_file *known;
    /* The number of the open segment at the last inspection, and its last write then. */
    uint64_t open_number;
    struct aof_witness open_witness;
    /* The number of needed files when they were last counted. */
    uint32_t total;
    /* The number of selections so far, which decides whose turn it is. */
    uint32_t turn;
    /* Two owned arrays of the selected files.  `items` has one more element, for the caller. */
    struct needed_file *files;
    struct io_inspected *items;
    uint32_t count, capacity;
};

enum needed_verdict {
    /* The file is sound, is no longer needed, or could not be examined. */
    NEEDED_FINE,
    /* The file looks sound, but somebody has changed it.  Only reading all of it can tell. */
    NEEDED_CHANGED,
    NEEDED_MISSING,
    NEEDED_DAMAGED,
};

void needed_files_init(struct needed_files *needed, const struct scrub_mend *mend);
void needed_files_deinit(struct needed_files *needed);

/* Selects the files for the next inspection.  The meta files, the open segment and new files are
 * always among them.  Of many others a share is taken in turn, unless `takes_all`. */
void needed_files_select(struct needed_files *needed, bool takes_all);
/* Frees the selection.  Call it before the next one. */
void needed_files_unselect(struct needed_files *needed);
/* Judges the selected file `i` after the inspection.  *out_detail says what is wrong with it. */
enum needed_verdict needed_files_judge(struct needed_files *needed, uint32_t i,
                                       const char **out_detail);
/* Returns true if the inspection of a new directory has found any of the files.  Those do not count
 * that the node may have made there itself before it noticed. */
bool needed_files_are_found(const struct needed_files *needed);
/* Returns true if the inspection has found a meta file of another node. */
bool needed_files_are_foreign(const struct needed_files *needed);

/* Returns true if the node still relies on the file, and does not yet know it to be damaged. */
bool needed_files_have(const struct needed_files *needed, const struct file_check_file *file);
/* Returns true if the directory's listing shows that a missing snapshot has given way to later
 * ones.  A writer deletes an old snapshot before the partition learns of the new one, and it never
 * learns of one that was fetched in vain. */
bool needed_snapshot_is_superseded(const struct needed_files *needed,
                                   const struct file_check_file *file, struct slice names);
