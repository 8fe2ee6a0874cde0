/*
 * io_sim_inspect.c — IO_FILE_INSPECT on the simulated disk, and what tests do to directories.
 *
 * An inspection reads the cache, and draws no faults.  Nodes inspect every second, which is not to
 * shift the luck of their other operations.
 */
#include "base/assert.h"
#include "base/endian.h"
#include "base/hash.h"
#include "io/io_inspection.h"
#include "machine/io_sim_internal.h"

#include <errno.h>
#include <stdio.h>

static void bytes_read(const struct sim_inode *inode, int64_t offset, char *to, size_t size)
{
    if (offset >= 0 && (size_t)offset < inode->cache.size) {
        size_t left = inode->cache.size - (size_t)offset;
        memcpy(to, inode->cache.data + offset, size < left ? size : left);
    }
}

static void file_inspect(struct sim_io *io, const char *dir, struct io_inspected *item)
{
    char path[SIM_PATH_MAX + IO_INSPECTED_NAME_BYTES], normal[SIM_PATH_MAX];
    (void)snprintf(path, sizeof(path), "%s/%s", dir, item->name);
    const struct sim_inode *inode =
        sim_path_normalize(path, normal) ? sim_names_find(&io->node->disk.cache, normal) : NULL;
    if (inode == NULL) {
        item->size = -ENOENT;
        return;
    }
    uint64_t version = hash_bytes(&inode->changes, sizeof(inode->changes), inode->birth) | 1;
    item->size = (int64_t)inode->cache.size;
    item->is_held = inode == sim_file_inode(io, item->file);
    item->is_read = item->version != version;
    item->version = version;
    if (!item->is_read) {
        return;
    }
    bytes_read(inode, 0, item->head, sizeof(item->head));
    for (unsigned i = 0; i < IO_INSPECTED_WORDS; i++) {
        struct io_inspected_word *word = &item->words[i];
        char bytes[sizeof(word->value)] = {};
        bytes_read(inode, word->offset + (word->offset < 0 ? item->size : 0), bytes, sizeof(bytes));
        word->value = load_u64(bytes);
    }
}

static bool has_name(const struct sim_names *names, const struct sim_inode *inode)
{
    for (size_t i = 0; i < names->count; i++) {
        if (names->list[i].inode == inode) {
            return true;
        }
    }
    return false;
}

int64_t sim_file_inspect(struct sim_io *io, const struct io_file_op *op)
{
    const struct sim_names *names = &io->node->disk.cache;
    char dir[SIM_PATH_MAX];
    if (!sim_path_normalize(op->path, dir)) {
        return -ENAMETOOLONG;
    }
    const struct sim_inode *held = sim_file_inode(io, op->file);
    const struct sim_inode *found = sim_names_find(names, dir);
    if (held != NULL && (found == NULL || !found->is_dir)) {
        return IO_PLACE_EMPTY;
    }
    struct io_inspected *items = op->data;
    for (uint64_t i = 0; i < op->size; i++) {
        file_inspect(io, dir, &items[i]);
    }
    if (held == NULL || held == found) {
        return IO_PLACE_SAME;
    }
    return has_name(names, held) ? IO_PLACE_OTHER : IO_PLACE_SUCCESSOR;
}

/* ── the tests' access ───────────────────────────────────────────────────────────────────────── */

void sim_disk_make_dir(struct sim_node *node, const char *path)
{
    sim_dir_change(&node->disk, path, NULL, sim_inode_new(&node->disk, /* is_dir= */ true));
    sim_dir_sync(&node->disk, "/", UINT64_MAX);
}

void sim_disk_move_dir(struct sim_node *node, const char *path, const char *path_to)
{
    struct sim_disk *disk = &node->disk;
    ASSERT(sim_names_find(&disk->cache, path_to) == NULL);
    sim_dir_sync(disk, path, UINT64_MAX);
    sim_dir_change(disk, path_to, path, sim_names_find(&disk->cache, path));
    sim_dir_sync(disk, "/", UINT64_MAX);
}

void sim_disk_remove_dir(struct sim_node *node, const char *path)
{
    struct buffer names = { 0 };
    sim_dir_sync(&node->disk, path, UINT64_MAX);
    (void)sim_disk_list(node, path, SIM_DISK_CACHE, &names);
    for (size_t at = 0; at < names.size; at += strlen(names.data + at) + 1) {
        char file[2 * SIM_PATH_MAX];
        (void)snprintf(file, sizeof(file), "%s/%s", path, names.data + at);
        (void)sim_disk_remove(node, file);
    }
    (void)sim_disk_remove(node, path);
    buffer_free(&names);
}
