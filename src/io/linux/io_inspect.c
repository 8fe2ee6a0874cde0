/*
 * io_inspect.c — see io_inspect.h.
 *
 * The path is resolved once.  So if the directory moves meanwhile, its files do not seem missing.
 */
#include "io/linux/io_inspect.h"

#include "base/endian.h"
#include "base/hash.h"
#include "io/io_inspection.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

static bool is_same(const struct stat *one, const struct stat *other)
{
    return one->st_dev == other->st_dev && one->st_ino == other->st_ino;
}

/* Leaves out the time of the last change of status, which chmod and hard links alter too. */
static uint64_t version_of(const struct stat *status)
{
    const uint64_t parts[] = { status->st_ino, (uint64_t)status->st_size,
                               (uint64_t)status->st_mtim.tv_sec,
                               (uint64_t)status->st_mtim.tv_nsec };
    return hash_bytes(parts, sizeof(parts), 0) | 1;
}

static int64_t samples_read(int file, struct io_inspected *item)
{
    if (pread(file, item->head, sizeof(item->head), 0) < 0) {
        return -errno;
    }
    for (unsigned i = 0; i < IO_INSPECTED_WORDS; i++) {
        struct io_inspected_word *word = &item->words[i];
        int64_t offset = word->offset < 0 ? item->size + word->offset : word->offset;
        char bytes[sizeof(word->value)] = {};
        if (offset >= 0 && pread(file, bytes, sizeof(bytes), offset) < 0) {
            return -errno;
        }
        word->value = load_u64(bytes);
    }
    return item->size;
}

/* Takes the status anew from the open file, since the name may have got another one by now. */
static int64_t file_sample(int dir, struct io_inspected *item)
{
    int file = openat(dir, item->name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (file < 0) {
        return -errno;
    }
    struct stat status;
    int64_t result = fstat(file, &status) == 0 ? 0 : -errno;
    if (result == 0) {
        (void)posix_fadvise(file, 0, 0, POSIX_FADV_RANDOM);
        item->size = status.st_size;
        item->version = version_of(&status);
        result = samples_read(file, item);
    }
    (void)close(file);
    return result;
}

static void file_inspect(int dir, struct io_inspected *item)
{
    struct stat status, held;
    if (fstatat(dir, item->name, &status, 0) != 0) {
        item->size = -errno;
        return;
    }
    item->is_held = item->file >= 0 && fstat(item->file, &held) == 0 && is_same(&status, &held);
    item->is_read = item->version != version_of(&status);
    item->version = version_of(&status);
    if (S_ISREG(status.st_mode)) {
        item->size = item->is_read ? file_sample(dir, item) : status.st_size;
    }
}

static int64_t place_of(int dir, int held_dir)
{
    struct stat status, held;
    if (held_dir < 0) {
        return IO_PLACE_SAME;
    }
    if (fstat(dir, &status) != 0) {
        return errno == ESTALE ? IO_PLACE_EMPTY : -errno;
    }
    if (fstat(held_dir, &held) != 0) {
        return errno == ESTALE ? IO_PLACE_OTHER : -errno;
    }
    if (is_same(&status, &held)) {
        return IO_PLACE_SAME;
    }
    return held.st_nlink == 0 && held.st_dev == status.st_dev ? IO_PLACE_SUCCESSOR : IO_PLACE_OTHER;
}

int64_t io_inspect(const struct io_file_op *op)
{
    int dir = open(op->path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0) {
        return errno == ENOENT || errno == ENOTDIR || errno == ESTALE ? IO_PLACE_EMPTY : -errno;
    }
    int64_t place = place_of(dir, op->file);
    struct io_inspected *items = op->data;
    for (uint64_t i = 0; i < op->size; i++) {
        file_inspect(dir, &items[i]);
    }
    (void)close(dir);
    return place;
}
