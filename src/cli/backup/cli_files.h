/*
 * cli_files.h — files that are read, through a mapping: one by itself, or those of a backup.
 */
#pragma once

#include "cli/backup/cli_backup_files.h"
#include "rdb/rdb_file.h"

enum { CLI_PATH_BYTES = 4096 };

/* False: errno. */
MUST_USE bool cli_write_all(int fd, struct slice bytes);

/* Zeroed it is closed. */
struct mapped {
    struct slice bytes;
    uint64_t stamp; /* of its size and time */
    char path[CLI_PATH_BYTES];
};

/* `dir`: NULL when `name` is a path. */
MUST_USE bool mapped_open(struct mapped *file, const char *dir, const char *name,
                          struct buffer *error);
/* The same of an open file, which stays the caller's. */
MUST_USE bool mapped_take(struct mapped *file, int fd, struct buffer *error);
void mapped_close(struct mapped *file);

/* Reads the RDB file that it begins with, up to the checksum.  *out is at its end then, and the
 * caller's to free in any case; the keys of these databases are added to *keys. */
MUST_USE bool mapped_check(const struct mapped *file, uint32_t databases, struct rdb_file *out,
                           uint64_t *keys, struct buffer *error);
/* Whether commands, or anything else, follow the RDB file that was checked. */
bool mapped_goes_on(const struct rdb_file *checked);

/* `position`: where the record begins. */
typedef bool record_fn(void *context, const struct rdb_record *record, uint64_t position);
/* Hands on the records of a file that was checked, until `fn` says no. */
MUST_USE bool mapped_walk(const struct mapped *file, record_fn *fn, void *context,
                          struct buffer *error);

struct files {
    const char *path;                 /* of the one, or of the backup */
    struct backup_manifest *manifest; /* owned; NULL: it is one file */
    uint32_t count;
    struct mapped file; /* the one that is open */
};

void files_of_one(struct files *files, const char *path);
MUST_USE bool files_of_backup(struct files *files, const char *dir, struct buffer *error);
void files_free(struct files *files);
MUST_USE bool files_open(struct files *files, uint32_t at, struct buffer *error);
/* Opens one, compares it with the manifest, and goes on as mapped_check. */
MUST_USE bool files_check(struct files *files, uint32_t at, uint32_t databases,
                          struct rdb_file *out, uint64_t *keys, struct buffer *error);
