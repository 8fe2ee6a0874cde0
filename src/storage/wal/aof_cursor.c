/*
 * aof_cursor.c — see aof_cursor.h.
 *
 * Each read begins at a record boundary, so the cursor never keeps bytes that were read while they
 * were being written.
 */
#include "storage/wal/aof_cursor.h"

#include "base/assert.h"
#include "base/limits.h"
#include "storage/wal/aof_format.h"

static void submit(struct aof_cursor *cursor, enum io_file_kind kind, uint32_t flags, size_t size)
{
    ASSERT(!cursor->is_busy);
    cursor->left = (struct slice){ 0 };
    cursor->op = (struct io_file_op){
        .kind = kind,
        .flags = flags,
        .file = cursor->file,
        .path = cursor->path.data,
        .data = size > 0 ? buffer_reserve(&cursor->piece, size) : NULL,
        .size = size,
        .offset = cursor->offset,
        .owner = cursor,
    };
    cursor->is_busy = true;
    io_file_submit(cursor->io, &cursor->op);
}

/* Handles the completion of the cursor's file operation.  A read asks for LOG_PIECE_BYTES more than
 * it needs, so it may be short by that much without having failed. */
void aof_cursor_on_event(struct aof_cursor *cursor)
{
    const struct io_file_op *op = &cursor->op;
    ASSERT(cursor->is_busy);
    cursor->is_busy = false;
    if (op->kind == IO_FILE_OPEN) {
        cursor->has_failed = op->result < 0;
        cursor->is_open = !cursor->has_failed;
        cursor->file = (int)op->result;
    } else if (op->kind == IO_FILE_READ) {
        cursor->has_failed = op->result < (int64_t)(op->size - LOG_PIECE_BYTES);
        cursor->left = slice_make(op->data, cursor->has_failed ? 0 : (size_t)op->result);
    }
}

static void close_segment(struct aof_cursor *cursor)
{
    if (cursor->is_open) {
        cursor->is_open = false;
        submit(cursor, IO_FILE_CLOSE, IO_FILE_AWAITED | IO_FILE_UNREAD, /* size= */ 0);
    }
}

static enum aof_cursor_result open_next_segment(struct aof_cursor *cursor)
{
    struct aof_extent extent = { .number = cursor->segment };
    do {
        if (!aof_extent_from(cursor->aof, extent.number + 1, &extent)) {
            return AOF_CURSOR_END;
        }
    } while (extent.end <= cursor->from_sequence || extent.end <= extent.first);
    char name[AOF_NAME_BYTES_MAX];
    aof_name(extent.number, ".log", name);
    cursor->path.size = 0;
    buffer_printf(&cursor->path, "%s/%s", cursor->dir, name);
    buffer_append_byte(&cursor->path, '\0');
    cursor->segment = extent.number;
    cursor->offset = AOF_SEGMENT_START;
    cursor->sequence = cursor->end_sequence = extent.first;
    submit(cursor, IO_FILE_OPEN, IO_FILE_AWAITED, /* size= */ 0);
    return AOF_CURSOR_WAITS;
}

/* Decodes the next record from the read buffer.  If it returns false, either `has_failed` is set,
 * or *needed bytes must be read at `offset`. */
static bool take_record(struct aof_cursor *cursor, struct aof_record *out_record, size_t *needed)
{
    uint32_t nonce = aof_nonce(cursor->identity, cursor->segment);
    while (cursor->sequence < cursor->end_sequence && cursor->left.size >= *needed) {
        const char *at = cursor->left.data;
        struct aof_frame frame = aof_frame_load(at);
        size_t size = aof_frame_size(frame.body_size);
        cursor->has_failed = load_u32(at) != aof_frame_crc(at, nonce, cursor->offset) ||
                             frame.sequence != cursor->sequence || size > AOF_SEGMENT_BYTES_MAX;
        if (cursor->has_failed || size > cursor->left.size) {
            *needed = size;
            return false;
        }
        cursor->left = slice_make(at + size, cursor->left.size - size);
        cursor->offset += size;
        if (cursor->sequence++ < cursor->from_sequence) {
            continue;
        }
        *out_record = (struct aof_record){
            .type = frame.type,
            .group = frame.group,
            .sequence = frame.sequence,
            .body = slice_make(at + AOF_RECORD_HEADER_BYTES, frame.body_size),
        };
        cursor->has_failed = crc32c(0, out_record->body.data, frame.body_size) != frame.body_crc;
        return !cursor->has_failed;
    }
    return false;
}

enum aof_cursor_result aof_cursor_next(struct aof_cursor *cursor, struct aof_record *out_record)
{
    size_t needed = AOF_RECORD_HEADER_BYTES;
    if (cursor->is_busy) {
        return AOF_CURSOR_WAITS;
    }
    if (take_record(cursor, out_record, &needed)) {
        return AOF_CURSOR_RECORD;
    }
    struct aof_extent extent;
    bool exists =
        aof_extent_from(cursor->aof, cursor->segment, &extent) && extent.number == cursor->segment;
    bool is_damaged = cursor->has_failed && exists;
    cursor->has_failed = false;
    if (is_damaged) {
        close_segment(cursor);
        return AOF_CURSOR_DAMAGED;
    }
    if (!cursor->is_open) {
        return open_next_segment(cursor);
    }
    if (exists && cursor->sequence < extent.end) {
        cursor->end_sequence = extent.end;
        submit(cursor, IO_FILE_READ, IO_FILE_AWAITED, needed + LOG_PIECE_BYTES);
    } else if (cursor->segment == aof_stats(cursor->aof).segment_number) {
        return AOF_CURSOR_END;
    } else {
        close_segment(cursor);
    }
    return AOF_CURSOR_WAITS;
}

bool aof_cursor_close(struct aof_cursor *cursor)
{
    if (!cursor->is_busy) {
        close_segment(cursor);
    }
    if (cursor->is_busy) {
        return false;
    }
    buffer_free(&cursor->piece);
    buffer_free(&cursor->path);
    return true;
}
