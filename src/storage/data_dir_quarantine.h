/*
 * data_dir_quarantine.h — moves a node's data files into a subfolder of its data directory, so that
 * the node can start afresh.
 *
 * The directory itself stays, and so do all files in it that are not the node's: it may be a
 * mounted volume, or be in a folder that the node cannot write.  The files are moved one by one
 * into `aside-<number>.tmp`, which is renamed to `aside-<number>` when it is complete.  If the node
 * finds the temporary name at startup, it finishes the move.  The result is a data directory that
 * only operators read.
 *
 * A folder with writes that the cluster has lost, a forked history (diverged_log_handling.h), is
 * named `aside-<number>-fork`.  A running node creates such folders too, by copying
 * (data_dir_live_copy.h).
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

struct io;

enum { DATA_ASIDE_NAME_BYTES = 32 };

#define DATA_ASIDE_COPYING "aside.tmp"

/* Formats the name of a folder for set-aside data files.  `number` must not have been used
 * before. */
void data_aside_name(uint64_t number, bool is_fork, char out[DATA_ASIDE_NAME_BYTES]);

/* data_aside and data_aside_finish hold the data directory's lock while they run.  They return
 * -errno on failure. */
/* Moves the node's files into the subfolder `name`.  Afterwards data_dir_open treats the directory
 * as new. */
[[nodiscard]] int data_aside(struct io *io, const char *dir, const char *name);
/* Finishes an interrupted move of the data files, before the node starts.  A directory that is
 * missing, unreadable or in use is left for data_dir_open to report. */
[[nodiscard]] int data_aside_finish(struct io *io, const char *dir);

/* Deletes the files of an incomplete copy of the data directory (data_dir_live_copy.h). */
void data_aside_drop_unfinished(struct io *io, const char *dir);
/* Counts the `aside-*-fork` folders, which hold writes that the cluster has lost, in a listing of a
 * data directory as IO_FILE_LIST returns it. */
uint32_t data_aside_forks(struct slice names);
