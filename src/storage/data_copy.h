/*
 * data_copy.h — a running node copies its files into a folder of its data directory.
 *
 * The copy is the directory as a crash would have left it: the meta files, the newest snapshot of
 * each partition, and then the log, cut behind a write.  It is made in DATA_ASIDE_COPYING, which
 * gets the name of a fork (data_aside.h) when all is durable.  It begins only if it leaves the
 * disk half as much room as it takes, so copies never fill a disk.
 *
 * One file operation is under way at a time, off the loop.  A copy fails with -EAGAIN when the
 * node gives up a file that it needs.
 */
#pragma once

#include "base/compiler.h"

#include <stdbool.h>
#include <stdint.h>

struct aof;
struct data_copy;
struct io;
struct io_event;

/* Of all that `aof` has been given so far.  Everything but `name` is borrowed. */
struct data_copy *data_copy_new(struct io *io, const char *dir, const struct aof *aof,
                                const char *name);
/* No operation may be under way.  If the copy has not ended, the caller waits while its files are
 * deleted. */
void data_copy_free(struct data_copy *copy);

/* Once per iteration.  1: it goes on; 0: it is complete; < 0: -errno, after it has deleted what
 * it could of its files. */
MUST_USE int data_copy_step(struct data_copy *copy);
/* True: the event was the copy's.  NULL is allowed, here and below. */
bool data_copy_take_event(struct data_copy *copy, const struct io_event *event);
bool data_copy_is_busy(const struct data_copy *copy);
/* The free space that it asks for, once it has measured the files. */
uint64_t data_copy_room_bytes(const struct data_copy *copy);
