/*
 * aof_cursor.h — reads the records of a log that is in use, in order and off the loop's thread.
 *
 * The cursor hands out only records whose checksums are right.  It skips the rest of a segment that
 * is damaged, unreadable or gone, so its caller has to notice gaps.
 *
 * Read next: aof.h (aof_pin keeps the segments), aof_format.h.
 */
#pragma once

#include "base/buffer.h"
#include "io/io.h"
#include "storage/wal/aof.h"

enum aof_cursor_result {
    AOF_CURSOR_RECORD,
    AOF_CURSOR_WAITS,   /* An operation is under way. */
    AOF_CURSOR_DAMAGED, /* The rest of the file at `path` is skipped. */
    AOF_CURSOR_END,     /* No further record is written yet. */
};

struct aof_cursor {
    /* The caller sets these, and zeroes the rest.  Records before `from_sequence` are skipped. */
    struct io *io;
    const struct aof *aof;
    const char *dir;
    uint64_t identity;
    uint64_t from_sequence;

    /* The cursor owns the events of this operation. */
    struct io_file_op op;
    bool is_busy;
    bool is_open;
    /* The present segment cannot be read any further. */
    bool has_failed;
    int file;
    struct buffer path;
    /* The next record is expected in this segment, at this offset, with this number. */
    uint64_t segment, offset, sequence;
    /* The records before this one were completely written when the last read began. */
    uint64_t end_sequence;
    /* The last read has brought `piece`, of which `left` begins at `offset`. */
    struct buffer piece;
    struct slice left;
};

/* The record's body is valid until the next call. */
enum aof_cursor_result aof_cursor_next(struct aof_cursor *cursor, struct aof_record *out_record);
void aof_cursor_on_event(struct aof_cursor *cursor);
/* Returns true when file and memory are given back.  Otherwise call it again after the event. */
MUST_USE bool aof_cursor_close(struct aof_cursor *cursor);
