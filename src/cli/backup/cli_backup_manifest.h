/*
 * cli_backup_manifest.h — the layout of a backup: a directory with one RDB file per partition, and
 * a `manifest` like this:
 *
 *   minidb backup 1
 *   partitions 256
 *   possibly old                      if some files were read from one node's own copy
 *   00000.rdb 1234 bytes 17 keys at 1766601234567 crc32c 8a3b0c11 ...
 *   complete
 *
 * A file is listed in the manifest once all of it is on disk, with a CRC-32C of each MiB.  So an
 * interrupted backup resumes with the missing partitions, and damage can be located.  The lines are
 * in the order in which the files were finished, and those of one group are added together.
 */
#pragma once

#include "base/buffer.h"
#include "base/limits.h"

#include <stdint.h>
#include <stdio.h>

enum { BACKUP_BLOCK_BYTES = 1 << 20, BACKUP_NAME_BYTES = 16 };

/* Accumulates the CRC-32C of each block of a file, as text for the manifest. */
struct backup_sums {
    /* The checksums of the finished blocks, as in " 8a3b0c11 ...". */
    struct buffer text;
    uint32_t crc;
    /* The number of bytes in the current, incomplete block. */
    size_t filled;
};

struct backup_part {
    bool is_there;
    /* The file's size and number of keys, and the wall-clock time at which the partition was
     * read. */
    uint64_t bytes, keys, at_ms;
    /* The checksums of the file's blocks as text, owned by this struct. */
    char *sums;
};

struct backup_manifest {
    /* The number of partitions, or 0 if it is not known yet. */
    uint32_t partitions;
    bool is_complete, is_possibly_old;
    struct backup_part parts[PARTITIONS_MAX];
};

void backup_sums_add(struct backup_sums *sums, struct slice bytes);
void backup_sums_end(struct backup_sums *sums);
/* Writes the name of a partition's file, such as "00017.rdb", to `out`. */
void backup_name(uint32_t partition, char out[BACKUP_NAME_BYTES]);
/* Parses a manifest from its beginning.  Returns 0, or the number of the first invalid line. */
[[nodiscard]] uint32_t backup_manifest_read(FILE *file, struct backup_manifest *out);
void backup_warn_if_old(const struct backup_manifest *manifest, const char *dir);
void backup_manifest_free(struct backup_manifest *manifest);
/* Verifies a file's bytes against its checksums in the manifest.  Returns UINT64_MAX if it is
 * intact, or else the offset of the first damaged or missing part. */
uint64_t backup_compare(const struct backup_part *part, struct slice bytes);
