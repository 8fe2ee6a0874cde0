/*
 * data_dir_quarantine.c — see data_dir_quarantine.h.
 */
#include "storage/data_dir_quarantine.h"

#include "base/buffer.h"
#include "base/text.h"
#include "io/io.h"
#include "storage/data_dir_lock.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

enum { PATH_BYTES = 4096 + 512 };

static const char UNDER_WAY[] = ".tmp";

static bool matches(const char *name, const char *pattern)
{
    return text_glob(slice_from(pattern), slice_from(name), /* ignore_case= */ false);
}

static bool is_the_nodes(const char *name)
{
    return matches(name, "meta-[ab]") || matches(name, "meta.tmp") || matches(name, "meta.next") ||
           matches(name, "aof-*") || matches(name, "snap-*") || matches(name, "backlog");
}

static int64_t at_path(struct io *io, enum io_file_kind kind, const char *path, const char *to)
{
    struct io_file_op op = { .kind = kind, .path = path, .path_to = to };
    return io_file_run(io, &op);
}

static int64_t list(struct io *io, const char *dir, struct buffer *names)
{
    struct io_file_op op = { .kind = IO_FILE_LIST, .path = dir, .list = names };
    return io_file_run(io, &op);
}

static int64_t files_move(struct io *io, const char *dir, const char *folder)
{
    struct buffer names = { 0 };
    int64_t result = list(io, dir, &names);
    for (size_t at = 0; result >= 0 && at < names.size; at += strlen(names.data + at) + 1) {
        const char *name = names.data + at;
        if (is_the_nodes(name)) {
            char from[PATH_BYTES];
            char to[2 * PATH_BYTES];
            (void)snprintf(from, sizeof(from), "%s/%s", dir, name);
            (void)snprintf(to, sizeof(to), "%s/%s", folder, name);
            result = at_path(io, IO_FILE_RENAME, from, to);
        }
    }
    buffer_free(&names);
    return result;
}

/* Moves the node's files into a temporary subfolder, and then renames that to `name`.  Each step is
 * made durable before the next begins. */
static int64_t move(struct io *io, const char *dir, const char *name)
{
    char done[PATH_BYTES - sizeof(UNDER_WAY)];
    char folder[PATH_BYTES];
    (void)snprintf(done, sizeof(done), "%s/%s", dir, name);
    (void)snprintf(folder, sizeof(folder), "%s%s", done, UNDER_WAY);
    int64_t result = at_path(io, IO_FILE_MKDIR, folder, NULL);
    result = result < 0 ? result : at_path(io, IO_FILE_SYNC_DIR, dir, NULL);
    result = result < 0 ? result : files_move(io, dir, folder);
    result = result < 0 ? result : at_path(io, IO_FILE_SYNC_DIR, folder, NULL);
    result = result < 0 ? result : at_path(io, IO_FILE_SYNC_DIR, dir, NULL);
    result = result < 0 ? result : at_path(io, IO_FILE_RENAME, folder, done);
    return result < 0 ? result : at_path(io, IO_FILE_SYNC_DIR, dir, NULL);
}

int data_aside(struct io *io, const char *dir, const char *name)
{
    struct dir_lock lock;
    dir_lock_init(&lock, dir, /* is_read_only= */ false);
    int64_t result = dir_lock_take(&lock, io);
    result = result < 0 ? result : move(io, dir, name);
    dir_lock_release(&lock, io);
    return (int)result;
}

void data_aside_name(uint64_t number, bool is_fork, char out[DATA_ASIDE_NAME_BYTES])
{
    (void)snprintf(out, DATA_ASIDE_NAME_BYTES, "aside-%016llx%s", (unsigned long long)number,
                   is_fork ? "-fork" : "");
}

int data_aside_finish(struct io *io, const char *dir)
{
    struct buffer names = { 0 };
    int result = 0;
    (void)list(io, dir, &names);
    for (size_t at = 0; result == 0 && at < names.size; at += strlen(names.data + at) + 1) {
        if (matches(names.data + at, "aside-????????????????.tmp") ||
            matches(names.data + at, "aside-*-fork.tmp")) {
            char name[DATA_ASIDE_NAME_BYTES];
            (void)snprintf(name, sizeof(name), "%.*s", (int)strcspn(names.data + at, "."),
                           names.data + at);
            result = data_aside(io, dir, name);
        }
    }
    buffer_free(&names);
    return result == -EWOULDBLOCK ? 0 : result;
}

void data_aside_drop_unfinished(struct io *io, const char *dir)
{
    char folder[PATH_BYTES];
    (void)snprintf(folder, sizeof(folder), "%s/" DATA_ASIDE_COPYING, dir);
    struct buffer names = { 0 };
    (void)list(io, folder, &names);
    for (size_t at = 0; at < names.size; at += strlen(names.data + at) + 1) {
        char path[2 * PATH_BYTES];
        (void)snprintf(path, sizeof(path), "%s/%s", folder, names.data + at);
        (void)at_path(io, IO_FILE_UNLINK, path, NULL);
    }
    buffer_free(&names);
}

uint32_t data_aside_forks(struct slice names)
{
    uint32_t count = 0;
    for (size_t at = 0; at < names.size; at += strlen(names.data + at) + 1) {
        count += matches(names.data + at, "aside-*-fork");
    }
    return count;
}
