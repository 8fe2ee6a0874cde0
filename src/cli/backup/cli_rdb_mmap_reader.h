/*
 * cli_rdb_mmap_reader.h — reads RDB files through mmap: either a single file, or all files of a
 * backup.
 */
#pragma once

#include "base/database_set.h"
#include "cli/backup/cli_backup_manifest.h"
#include "rdb/rdb_file.h"

enum { CLI_PATH_BYTES = 4096 };

/* Writes all of `bytes` to `fd`.  Returns false, with errno set, on an error. */
[[nodiscard]] bool cli_write_all(int fd, struct slice bytes);

/* A file that is mapped into memory for reading.  A zeroed struct counts as closed. */
struct mapped {
    struct slice bytes;
    /* A hash of the file's size and modification time. */
    uint64_t stamp;
    char path[CLI_PATH_BYTES];
};

/* Maps the file `name` in the directory `dir`.  If `dir` is NULL, `name` is the whole path. */
[[nodiscard]] bool mapped_open(struct mapped *file, const char *dir, const char *name,
                               struct buffer *error);
/* Maps the open file `fd`, which the caller still has to close. */
[[nodiscard]] bool mapped_take(struct mapped *file, int fd, struct buffer *error);
void mapped_close(struct mapped *file);

/* Validates the RDB data at the start of the file, including its checksum, and adds the number of
 * keys in `databases`, which may be NULL, to *keys.  *out is left at the end of the RDB data, and
 * the caller must free it even after a failure. */
[[nodiscard]] bool mapped_check(const struct mapped *file, const struct database_set *databases,
                                struct rdb_file *out, uint64_t *keys, struct buffer *error);
/* Returns true if commands, or any other data, follow the RDB data that mapped_check has read. */
bool mapped_has_trailing_data(const struct rdb_file *checked);

/* A callback for each key of an RDB file, which returns false to stop.  `position` is the offset at
 * which the record begins. */
typedef bool record_fn(void *context, const struct rdb_record *record, uint64_t position);
/* Calls `fn` for each record of a file that mapped_check has validated, until `fn` returns
 * false. */
[[nodiscard]] bool mapped_walk(const struct mapped *file, record_fn *fn, void *context,
                               struct buffer *error);

struct files {
    /* The path of the single file, or of the backup's directory. */
    const char *path;
    /* The backup's manifest, owned by this struct, or NULL for a single file. */
    struct backup_manifest *manifest;
    uint32_t count;
    /* The file that is currently mapped. */
    struct mapped file;
};

void files_of_one(struct files *files, const char *path);
[[nodiscard]] bool files_of_backup(struct files *files, const char *dir, struct buffer *error);
void files_free(struct files *files);
[[nodiscard]] bool files_open(struct files *files, uint32_t at, struct buffer *error);
/* Maps file number `at`, verifies it against the manifest's checksums, and then validates it with
 * mapped_check. */
[[nodiscard]] bool files_check(struct files *files, uint32_t at,
                               const struct database_set *databases, struct rdb_file *out,
                               uint64_t *keys, struct buffer *error);
