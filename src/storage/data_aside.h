/*
 * data_aside.h — a node that begins anew sets its files aside, within its data directory.
 *
 * The directory itself stays, and so does all in it that is not the node's: it may be a mounted
 * volume, or lie in a folder that the node cannot write.  The files move one by one into
 * `aside-<number>.tmp`, which is named `aside-<number>` when it has all.  While it has the first
 * name the move is under way, and a start finishes it.  What was set aside is a data directory that
 * only people read.
 *
 * A folder with writes that the cluster has lost (forks.h) is `aside-<number>-fork`.  A
 * running node makes such folders too, as copies (data_copy.h).
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"

#include <stdbool.h>
#include <stdint.h>

struct io;

enum { DATA_ASIDE_NAME_BYTES = 32 };

#define DATA_ASIDE_COPYING "aside.tmp"

/* `number` is one that was not used before. */
void data_aside_name(uint64_t number, bool is_fork, char out[DATA_ASIDE_NAME_BYTES]);

/* These two take the directory's lock for the time.  < 0: -errno. */
/* Afterwards data_dir_open finds a new directory. */
MUST_USE int data_aside(struct io *io, const char *dir, const char *name);
/* Before a start.  A directory that is missing, unreadable or in use is left to data_dir_open. */
MUST_USE int data_aside_finish(struct io *io, const char *dir);

/* Deletes the files of a copy that was not completed. */
void data_aside_drop_unfinished(struct io *io, const char *dir);
/* Counts the folders of forks among the names that IO_FILE_LIST has found in a data directory. */
uint32_t data_aside_forks(struct slice names);
