/*
 * aof_cursor.h — reads the records of the write-ahead log in order while it is in use, with file
 * operations off the event loop's thread.
 *
 * The cursor returns only records whose checksums are right.  It skips the rest of a segment that
 * is corrupt, unreadable or deleted, so its caller has to detect gaps.
 *
 * Read next: aof.h (aof_pin keeps the segments), aof_format.h.
 */
#pragma once

#include "base/buffer.h"
#include "io/io.h"
#include "storage/wal/aof.h"

enum aof_cursor_result {
    AOF_CURSOR_RECORD,
    /* A file operation is in progress.  Call again after its completion event. */
    AOF_CURSOR_WAITS,
    /* The segment file at `path` is corrupt or unreadable, and the rest of it is skipped. */
    AOF_CURSOR_DAMAGED,
    /* The cursor has reached the end of the records written so far. */
    AOF_CURSOR_END,
};

struct aof_cursor {
    /* The caller sets the fields from `io` to `from_sequence`, and zeroes the rest.  Records before
     * `from_sequence` are skipped. */
    struct io *io;
    const struct aof *aof;
    const char *dir;
    uint64_t identity;
    uint64_t from_sequence;

    /* The current file operation.  Its completion event has the cursor as its owner. */
    struct io_file_op op;
    bool is_busy;
    bool is_open;
    /* True if the current segment cannot be read any further. */
    bool has_failed;
    int file;
    struct buffer path;
    /* The segment number, file offset and sequence number at which the next record is expected. */
    uint64_t segment, offset, sequence;
    /* The records below this sequence number were completely written when the last read began. */
    uint64_t end_sequence;
    /* The buffer of the last read.  `left` is its unconsumed part, which begins at the file
     * position `offset`. */
    struct buffer piece;
    struct slice left;
};

/* Returns the next log record in *out_record, or says why none is available.  The record's body is
 * valid until the next call. */
enum aof_cursor_result aof_cursor_next(struct aof_cursor *cursor, struct aof_record *out_record);
void aof_cursor_on_event(struct aof_cursor *cursor);
/* Closes the cursor's file and frees its memory.  Returns false while a file operation is in
 * progress; call it again after the completion event. */
[[nodiscard]] bool aof_cursor_close(struct aof_cursor *cursor);
