/*
 * increment_writer.h — appends the change stream to the increment files of a continuous backup.
 *
 * After a failure the state in memory is not trusted: the writer is closed, and recovers from the
 * files as it does after a crash.
 */
#pragma once

#include "cli/archive/archive.h"
#include "io/io.h"

struct writer {
    /* The backup's directory.  The writer does not own `dir`, `io` or `error`. */
    const char *dir;
    /* The I/O layer for all writes, or NULL to make the system calls directly, without an event
     * loop. */
    struct io *io;
    struct buffer *error;
    /* The open increment file, or -1. */
    int fd;
    /* The id of the open increment file, or of the last one if none is open. */
    uint64_t id;
    /* The highest id of all increment files and base backups. */
    uint64_t last_id;
    /* The number of bytes written to the open increment file. */
    uint64_t bytes;
    /* Whether the directory has an increment file.  If so, `state` describes the end of the last
     * one. */
    bool has_position;
    struct increment_state state;
    struct buffer out;
};

/* Finds the position at which the increment files end, and finishes a file that was left open. */
[[nodiscard]] bool writer_recover(struct writer *writer);
/* Returns an id for a new file or base backup.  It is greater than all earlier ids, even if the
 * clock was set back. */
uint64_t writer_next_id(struct writer *writer);
/* Creates a new increment file that starts at writer->state. */
[[nodiscard]] bool writer_begin(struct writer *writer, bool is_gap);
/* Appends a commit of `count` commands.  If `count` is 0 it appends a heartbeat, and `commands`
 * holds any changed users or settings, encoded by increment_note_put. */
[[nodiscard]] bool writer_add(struct writer *writer, uint64_t stamp, uint64_t time_ms,
                              struct slice commands, size_t count);
[[nodiscard]] bool writer_sync(struct writer *writer);
[[nodiscard]] bool writer_finish(struct writer *writer);
void writer_close(struct writer *writer);
