/*
 * data_dir_lock.h — keeps other processes out of a data directory.
 *
 * There are two advisory locks.  One is on the directory itself, so that deleting a file lets
 * nobody in.  The other is on the file `lock`, which is all that releases up to 0.8.0 look at, and
 * all that some network file systems can lock.
 *
 * The lock says which file operation comes next, and its owner runs that, or hands it to a worker.
 */
#pragma once

#include "io/io.h"

#define DIR_LOCK_NAME "lock"

struct dir_lock {
    /* The open directory and the open lock file.  Either may be -1. */
    int directory, file;
    enum dir_lock_step {
        DIR_LOCK_IDLE,
        DIR_LOCK_CLOSE_FILE,
        DIR_LOCK_OPEN_DIRECTORY,
        DIR_LOCK_CLOSE_REPLACED,
        DIR_LOCK_TAKE_DIRECTORY,
        DIR_LOCK_OPEN_FILE,
        DIR_LOCK_TAKE_FILE,
    } step;
    /* The directory that was open before the present one, until it is closed. */
    int replaced;
    bool takes_directory;
    bool is_read_only;
    /* The outcome of the last attempt: 0, or -errno.  -EWOULDBLOCK means that another process has
     * the directory. */
    int error;
    const char *path;
    char file_path[4096 + sizeof(DIR_LOCK_NAME)];
};

/* `path` is borrowed.  A read-only lock creates no file. */
void dir_lock_init(struct dir_lock *lock, const char *path, bool is_read_only);
/* Takes both locks on this thread.  Returns 0 or -errno. */
[[nodiscard]] int dir_lock_take(struct dir_lock *lock, struct io *io);
void dir_lock_release(struct dir_lock *lock, struct io *io);

/* Begins to lock what the path leads to now: the file, and perhaps the directory before it. */
void dir_lock_begin(struct dir_lock *lock, bool takes_directory);
/* Returns the next operation.  The step must not be DIR_LOCK_IDLE. */
struct io_file_op dir_lock_op(const struct dir_lock *lock);
void dir_lock_on_result(struct dir_lock *lock, int64_t result);
