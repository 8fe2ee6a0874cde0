/*
 * data_aside.h — a node that begins anew sets its files aside, within its data directory.
 *
 * The directory itself stays, and so does all in it that is not the node's: it may be a mounted
 * volume, or lie in a folder that the node cannot write.  The files move one by one into
 * `aside-<number>.tmp`, which is named `aside-<number>` when it has all.  While it has the first
 * name the move is under way, and a start finishes it.  What was set aside is a data directory that
 * only people read.
 *
 * Both functions take the directory's lock for the time.  < 0: -errno.
 */
#pragma once

#include "base/compiler.h"

#include <stdint.h>

struct io;

enum { DATA_ASIDE_NAME_BYTES = 32 };

/* `number` is one that was not used before.  Afterwards data_dir_open finds a new directory. */
MUST_USE int data_aside(struct io *io, const char *dir, uint64_t number,
                        char out_name[DATA_ASIDE_NAME_BYTES]);
/* Before a start.  A directory that is missing, unreadable or in use is left to data_dir_open. */
MUST_USE int data_aside_finish(struct io *io, const char *dir);
