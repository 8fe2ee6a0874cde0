/*
 * data_dir_lock.c — see data_dir_lock.h.
 */
#include "storage/data_dir_lock.h"

#include "base/assert.h"

#include <errno.h>
#include <stdio.h>

void dir_lock_init(struct dir_lock *lock, const char *path, bool is_read_only)
{
    *lock = (struct dir_lock){
        .directory = -1, .file = -1, .replaced = -1, .is_read_only = is_read_only, .path = path
    };
    (void)snprintf(lock->file_path, sizeof(lock->file_path), "%s/" DIR_LOCK_NAME, path);
}

static enum dir_lock_step first_opening(const struct dir_lock *lock)
{
    return lock->takes_directory ? DIR_LOCK_OPEN_DIRECTORY : DIR_LOCK_OPEN_FILE;
}

/* The old file is closed first.  If it has been put back, its lock would pass for another's. */
void dir_lock_begin(struct dir_lock *lock, bool takes_directory)
{
    ASSERT(lock->step == DIR_LOCK_IDLE);
    lock->takes_directory = takes_directory;
    lock->error = 0;
    lock->step = lock->file >= 0 ? DIR_LOCK_CLOSE_FILE : first_opening(lock);
}

struct io_file_op dir_lock_op(const struct dir_lock *lock)
{
    uint32_t access = lock->is_read_only ? IO_FILE_RDONLY : IO_FILE_RDWR | IO_FILE_CREATE;
    switch (lock->step) {
    case DIR_LOCK_CLOSE_FILE:
        return (struct io_file_op){ .kind = IO_FILE_CLOSE, .file = lock->file };
    case DIR_LOCK_OPEN_DIRECTORY:
        return (struct io_file_op){ .kind = IO_FILE_OPEN,
                                    .path = lock->path,
                                    .flags = IO_FILE_DIRECTORY };
    case DIR_LOCK_CLOSE_REPLACED:
        return (struct io_file_op){ .kind = IO_FILE_CLOSE, .file = lock->replaced };
    case DIR_LOCK_TAKE_DIRECTORY:
        return (struct io_file_op){ .kind = IO_FILE_LOCK, .file = lock->directory };
    case DIR_LOCK_OPEN_FILE:
        return (
            struct io_file_op){ .kind = IO_FILE_OPEN, .path = lock->file_path, .flags = access };
    case DIR_LOCK_TAKE_FILE:
        return (struct io_file_op){ .kind = IO_FILE_LOCK, .file = lock->file };
    case DIR_LOCK_IDLE:
        break;
    }
    UNREACHABLE();
}

static enum dir_lock_step end_with(struct dir_lock *lock, int64_t result)
{
    lock->error = (int)result;
    return DIR_LOCK_IDLE;
}

/* A directory that cannot be opened or locked is left to the lock on the file. */
static enum dir_lock_step step_after(struct dir_lock *lock, int64_t result)
{
    switch (lock->step) {
    case DIR_LOCK_CLOSE_FILE:
        lock->file = -1;
        return first_opening(lock);
    case DIR_LOCK_OPEN_DIRECTORY:
        if (result < 0) {
            return DIR_LOCK_OPEN_FILE;
        }
        lock->replaced = lock->directory;
        lock->directory = (int)result;
        return lock->replaced >= 0 ? DIR_LOCK_CLOSE_REPLACED : DIR_LOCK_TAKE_DIRECTORY;
    case DIR_LOCK_CLOSE_REPLACED:
        lock->replaced = -1;
        return DIR_LOCK_TAKE_DIRECTORY;
    case DIR_LOCK_TAKE_DIRECTORY:
        return result == -EWOULDBLOCK ? end_with(lock, result) : DIR_LOCK_OPEN_FILE;
    case DIR_LOCK_OPEN_FILE:
        if (result < 0) {
            bool was_never_used = lock->is_read_only && result == -ENOENT;
            return end_with(lock, was_never_used ? 0 : result);
        }
        lock->file = (int)result;
        return DIR_LOCK_TAKE_FILE;
    case DIR_LOCK_TAKE_FILE:
        return end_with(lock, result);
    case DIR_LOCK_IDLE:
        break;
    }
    UNREACHABLE();
}

void dir_lock_on_result(struct dir_lock *lock, int64_t result)
{
    lock->step = step_after(lock, result);
}

int dir_lock_take(struct dir_lock *lock, struct io *io)
{
    dir_lock_begin(lock, /* takes_directory= */ true);
    while (lock->step != DIR_LOCK_IDLE) {
        struct io_file_op op = dir_lock_op(lock);
        dir_lock_on_result(lock, io_file_run(io, &op));
    }
    return lock->error;
}

void dir_lock_release(struct dir_lock *lock, struct io *io)
{
    const int files[] = { lock->file, lock->replaced, lock->directory };
    for (size_t i = 0; i < sizeof(files) / sizeof(*files); i++) {
        if (files[i] >= 0) {
            (void)io_file_run(io, &(struct io_file_op){ .kind = IO_FILE_CLOSE, .file = files[i] });
        }
    }
    lock->file = lock->replaced = lock->directory = -1;
}
