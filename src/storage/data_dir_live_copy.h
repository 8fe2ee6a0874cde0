/*
 * data_dir_live_copy.h — copies a running node's files into a subfolder of its data directory.
 *
 * The copy looks like the directory after a crash: it has the meta files, the newest snapshot of
 * each partition, and then the log, which ends after a complete write.  It is made in
 * DATA_ASIDE_COPYING, which is renamed to `aside-<number>-fork` (data_dir_quarantine.h) when
 * everything is durable.  Copying begins only if the free space is 1.5 times the size of the files,
 * so copies never fill a disk.
 *
 * One file operation is in progress at a time, off the event loop.  The copy fails with -EAGAIN if
 * the node deletes a file that the copy needs.
 */
#pragma once

#include <stdint.h>

struct aof;
struct data_copy;
struct io;
struct io_event;

/* Creates a copy job, which will include all records appended to `aof` so far.  `name` is copied;
 * the other arguments must outlive the job. */
struct data_copy *data_copy_new(struct io *io, const char *dir, const struct aof *aof,
                                const char *name);
/* Frees the copy job, which must have no file operation in progress.  If the copy is unfinished,
 * this blocks while its files are deleted. */
void data_copy_free(struct data_copy *copy);

/* Advances the copy; call it once per event loop turn.  Returns 1 while in progress, 0 when
 * complete, or -errno after a failure, once the partial copy has been deleted as far as
 * possible. */
[[nodiscard]] int data_copy_step(struct data_copy *copy);
/* Handles an I/O event, and returns true if it belonged to this copy.  `copy` may be NULL, as in
 * data_copy_is_busy. */
bool data_copy_take_event(struct data_copy *copy, const struct io_event *event);
bool data_copy_is_busy(const struct data_copy *copy);
/* Returns the free disk space that the copy requires.  The result is valid once the files have been
 * measured. */
uint64_t data_copy_room_bytes(const struct data_copy *copy);
