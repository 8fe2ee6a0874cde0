/*
 * cli_backup_files.h — a backup: a directory with one RDB file a partition, and a `manifest`.
 *
 *   minidb backup 1
 *   partitions 256
 *   possibly old                      if some files were read from one node's own copy
 *   00000.rdb 1234 bytes 17 keys at 1766601234567 crc32c 8a3b0c11 ...
 *   complete
 *
 * Each file stands in the manifest when all of it is on the disk, with a CRC-32C of each MiB: so a
 * backup that was interrupted goes on with the partitions that are missing, and damage has a place.
 * The order of the lines is that in which files were finished.  Those of a group come together.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"
#include "base/limits.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

enum { BACKUP_BLOCK_BYTES = 1 << 20, BACKUP_NAME_BYTES = 16 };

/* CRC-32Cs of a file's blocks, as text. */
struct backup_sums {
    struct buffer text; /* " 8a3b0c11 ..." */
    uint32_t crc;
    size_t filled; /* of the block that is not full yet */
};

struct backup_part {
    bool is_there;
    uint64_t bytes, keys, at_ms; /* at_ms: of the wall clock, when the partition was read */
    char *sums;                  /* owned */
};

struct backup_manifest {
    uint32_t partitions; /* 0: not known yet */
    bool is_complete, is_possibly_old;
    struct backup_part parts[PARTITIONS_MAX];
};

void backup_sums_add(struct backup_sums *sums, struct slice bytes);
void backup_sums_end(struct backup_sums *sums);
void backup_name(uint32_t partition, char out[BACKUP_NAME_BYTES]); /* "00017.rdb" */
/* Reads it from the beginning.  0, or the number of the line that is wrong. */
MUST_USE uint32_t backup_manifest_read(FILE *file, struct backup_manifest *out);
void backup_warn_if_old(const struct backup_manifest *manifest, const char *dir);
void backup_manifest_free(struct backup_manifest *manifest);
/* Compares a file with its sums.  UINT64_MAX: it is as it was written; else where it is not. */
uint64_t backup_compare(const struct backup_part *part, struct slice bytes);
