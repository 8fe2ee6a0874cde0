/*
 * archive.h — the directory of a continuous backup, and what can be restored from it.  It holds
 * full backups ("bases") and files of the changes since ("increments").
 *
 *   20261226T140000.000Z.base/       a base: an ordinary backup with its stream position
 *   20261226T140100.000Z.aof         a finished increment (increment_format.h)
 *   20261226T140200.000Z.aof.open    the increment that is being written
 *   nodes                            the cluster's members (cli/changes/cli_saved_nodes.h)
 *   retain                           how far back it restores (retention.h)
 *
 * There is no manifest, because in a copy of the directory it could disagree with the files.  The
 * names give the order, and the positions in the change stream say whether one file continues
 * another.
 *
 * Read next: change_stream_recorder.c writes the directory, base_backup_rotation.h takes bases and
 * deletes old files, and point_in_time.h restores.
 */
#pragma once

#include "cli/archive/increment_format.h"
#include "cli/backup/cli_rdb_mmap_reader.h"
#include "cli/cli_backup_import_options.h"

#define ARCHIVE_BASE ".base"
#define ARCHIVE_FINISHED ".aof"
#define ARCHIVE_OPEN ".aof.open"

enum {
    /* The minimum interval between the change stream's heartbeats that are recorded. */
    ARCHIVE_HEARTBEAT_MS = 1000,
    /* Clocks that differ by at most this much are considered to agree. */
    ARCHIVE_SKEW_MS = 2000,
};

/* Returns the backup's current time after a record dated `record_ms`.  The time ignores small clock
 * skew, and moves backwards only if a clock has jumped. */
static inline uint64_t archive_time_after(uint64_t before_ms, uint64_t record_ms)
{
    return record_ms < before_ms && record_ms + ARCHIVE_SKEW_MS >= before_ms ? before_ms
                                                                             : record_ms;
}

struct archive_path {
    char text[CLI_PATH_BYTES];
};

/* A list of bases or increment files.  Each is identified by the time in its file name, in
 * milliseconds. */
struct archive_ids {
    /* The ids in ascending order, owned by this struct. */
    uint64_t *at;
    uint32_t count;
};

struct archive {
    /* The path of the backup's directory, not owned by this struct. */
    const char *dir;
    /* The open directory.  Readers hold a shared lock on it, which prevents old files from being
     * deleted. */
    int dir_fd;
    struct archive_ids bases, increments;
};

struct archive_path archive_path(const char *dir, uint64_t id, const char *suffix);
bool archive_exists(const char *dir);
/* Opens the backup's directory and lists its files.  The caller must call archive_close even if
 * this fails. */
[[nodiscard]] bool archive_open(struct archive *archive, const char *dir, bool is_reader,
                                struct buffer *error);
void archive_close(struct archive *archive);
/* Maps the increment file with this id into memory: the finished file if it exists, otherwise the
 * ".open" file. */
[[nodiscard]] bool archive_map(const char *dir, uint64_t id, struct mapped *file,
                               bool *out_is_finished, struct buffer *error);
/* Maps an increment file like archive_map, in a directory that may be a copy in progress.  If the
 * finished file is truncated and the ".open" file also exists, the longer of the two is mapped and
 * reported as unfinished. */
[[nodiscard]] bool archive_map_arrived(const char *dir, uint64_t id, struct mapped *file,
                                       bool *out_is_finished, struct buffer *error);

struct archive_base {
    struct archive_path path;
    struct position position;
    uint64_t id, at_ms, keys, bytes;
};

/* Reads the manifest and the change stream position of the base backup with index `at`. */
[[nodiscard]] bool archive_base_read(const struct archive *archive, uint32_t at,
                                     struct archive_base *out, struct buffer *error);
/* Verifies the checksums of all files of the backup at `path`. */
[[nodiscard]] bool archive_base_check(const char *path, struct buffer *error);

enum span_end {
    /* The requested `until_stamp` was reached. */
    SPAN_LIMIT,
    /* The end of the last increment file was reached. */
    SPAN_LATEST,
    /* The recording has a gap, because `backup --follow` missed some changes. */
    SPAN_GAP,
    /* An increment file is missing, or the end of one is. */
    SPAN_MISSING,
    SPAN_DAMAGED,
    /* A callback returned false. */
    SPAN_STOPPED,
};

/* A range of restorable states: a base backup and the unbroken sequence of commits after it.
 * archive_walk fills it in. */
struct archive_span {
    /* The caller sets this limit.  The restorable range ends before the first commit with a later
     * logical timestamp. */
    uint64_t until_stamp;
    /* If not NULL, this is called for each commit after the base.  It returns false to stop the
     * walk. */
    bool (*on_commit)(void *context, const struct increment_record *commit);
    /* If not NULL, this is called for each heartbeat record that carries notes (users and
     * settings), including those shortly before the base. */
    bool (*on_notes)(void *context, const struct increment_record *heartbeat);
    void *context;

    /* The times of the first and last restorable state by the nodes' clocks, which may have been
     * wrong (time_lookup.h). */
    uint64_t begin_ms, end_ms;
    uint64_t end_stamp, commits;
    /* The id of the last increment file that was examined. */
    uint64_t end_id;
    /* Whether the increment files reach the base's position.  If not, only the state of the base
     * itself can be restored. */
    bool is_joined;
    enum span_end end;
    /* A message for the user that says why the restorable range ends early.  It is empty for
     * SPAN_LIMIT and SPAN_LATEST. */
    char fault[CLI_PATH_BYTES + 256];
};

/* Returns the index of the increment file that was being written when the base backup started, or 0
 * if there was none. */
uint32_t archive_increment_of(const struct archive *archive, const struct archive_base *base);
void archive_walk(const struct archive *archive, const struct archive_base *base,
                  struct archive_span *span);

/* These run `backup --follow` (change_stream_recorder.c) and `backup --list` (list_backups.c), and
 * return the exit status.  archive_follow_run opens cli->conn itself. */
int archive_follow_run(struct cli *cli, const struct cli_move_options *options, const char *dir);
int archive_list_run(const char *dir);
