/*
 * archive.h — the directory of a continuous backup, and what can be restored from it.
 *
 *   20261226T140000.000Z.base/       a base: an ordinary backup with its position
 *   20261226T140100.000Z.aof         a finished increment (increment.h)
 *   20261226T140200.000Z.aof.open    the increment that is being written
 *   nodes                            the cluster's members (cli/changes/cli_contacts.h)
 *
 * There is no manifest, which a copy could hold in another state than the files.  Names give the
 * order; positions say whether one file continues another.
 *
 * Read next: follow.c writes it, upkeep.h takes bases and drops files, moment.h restores.
 */
#pragma once

#include "cli/archive/increment.h"
#include "cli/backup/cli_files.h"
#include "cli/cli_move.h"

#define ARCHIVE_BASE ".base"
#define ARCHIVE_FINISHED ".aof"
#define ARCHIVE_OPEN ".aof.open"

enum {
    ARCHIVE_HEARTBEAT_MS = 1000, /* those of the stream are at least so far apart */
    ARCHIVE_SKEW_MS = 2000,      /* clocks that differ by no more are taken to agree */
};

/* The time of a recording after one more record: it goes back only where a clock has jumped. */
static inline uint64_t archive_time_after(uint64_t before_ms, uint64_t record_ms)
{
    return record_ms < before_ms && record_ms + ARCHIVE_SKEW_MS >= before_ms ? before_ms
                                                                             : record_ms;
}

struct archive_path {
    char text[CLI_PATH_BYTES];
};

/* An id is the time in a name, in ms. */
struct archive_ids {
    uint64_t *at; /* owned; ascending */
    uint32_t count;
};

struct archive {
    const char *dir; /* borrowed */
    int dir_fd;      /* readers share a lock on it, and nothing is dropped meanwhile */
    struct archive_ids bases, increments;
};

struct archive_path archive_path(const char *dir, uint64_t id, const char *suffix);
bool archive_is_one(const char *dir);
/* Lists the directory.  It has to be closed in any case. */
MUST_USE bool archive_open(struct archive *archive, const char *dir, bool is_reader,
                           struct buffer *error);
void archive_close(struct archive *archive);
/* Maps the finished file of this id, or else the open one. */
MUST_USE bool archive_map(const char *dir, uint64_t id, struct mapped *file, bool *out_is_finished,
                          struct buffer *error);
/* The same for reading a copy.  A finished file that is cut short beside the open one was still
 * arriving, so the longer of them counts, as open. */
MUST_USE bool archive_map_arrived(const char *dir, uint64_t id, struct mapped *file,
                                  bool *out_is_finished, struct buffer *error);

struct archive_base {
    struct archive_path path;
    struct position position;
    uint64_t id, at_ms, keys, bytes;
};

/* Reads a base's position and manifest. */
MUST_USE bool archive_base_read(const struct archive *archive, uint32_t at,
                                struct archive_base *out, struct buffer *error);
/* Compares all files of a backup with their checksums. */
MUST_USE bool archive_base_check(const char *path, struct buffer *error);

enum span_end {
    SPAN_LIMIT,   /* the stamp that was asked for */
    SPAN_LATEST,  /* the end of the last file */
    SPAN_GAP,     /* the follower has missed changes */
    SPAN_MISSING, /* a file, or the end of one */
    SPAN_DAMAGED,
    SPAN_STOPPED, /* by the callback */
};

/* The states that a base and the commits after it lead through. */
struct archive_span {
    /* Set by the caller: the span ends before the first commit that is later. */
    uint64_t until_stamp;
    bool (*on_commit)(void *context, const struct increment_record *commit); /* NULL: none */
    /* Heartbeats that have notes, also those shortly before the base; NULL: none. */
    bool (*on_notes)(void *context, const struct increment_record *heartbeat);
    void *context;

    uint64_t begin_ms, end_ms; /* by the nodes' clocks, right or wrong (dating.h) */
    uint64_t end_stamp, commits;
    uint64_t end_id; /* of the last increment that was looked at */
    bool is_joined;  /* the increments reach the base; else the span is the base's time alone */
    enum span_end end;
    char fault[CLI_PATH_BYTES + 256]; /* for people; "" at the limit or the latest */
};

/* The increment that was open when the base was begun, or else the first. */
uint32_t archive_increment_of(const struct archive *archive, const struct archive_base *base);
void archive_walk(const struct archive *archive, const struct archive_base *base,
                  struct archive_span *span);

/* `backup --follow` (follow.c) and `backup --list` (list.c).  They return the exit status.
 * The first opens cli->conn itself. */
int archive_follow_run(struct cli *cli, const struct cli_move_options *options, const char *dir);
int archive_list_run(const char *dir);
