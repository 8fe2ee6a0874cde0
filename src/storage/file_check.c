/*
 * file_check.c — see file_check.h.
 *
 *   OPEN  ->  SIZE  ->  READ ... (until there is a verdict)  ->  CLOSE
 *
 * Log segments and snapshots both consist of a header and a series of frames, each of which has the
 * size and the checksum of the body that follows it.  A frame is checked once it is complete, and a
 * body incrementally as it is read.
 */
#include "storage/file_check.h"

#include "base/assert.h"
#include "base/mem.h"
#include "storage/data_dir.h"
#include "storage/wal/aof_format.h"

#include <errno.h>
#include <stdio.h>

enum { READ_TRIES = 3 };

static_assert(SCRUB_PIECE_BYTES % IO_UNCACHED_ALIGN_BYTES == 0, "pieces are whole blocks");

void file_check_name(const struct file_check_file *file, char out[FILE_CHECK_NAME_BYTES])
{
    switch (file->kind) {
    case FILE_CHECK_META:
        (void)snprintf(out, FILE_CHECK_NAME_BYTES, "%s",
                       data_dir_copy_name((unsigned)file->number));
        break;
    case FILE_CHECK_LOG:
        aof_name(file->number, ".log", out);
        break;
    case FILE_CHECK_SNAPSHOT:
        snapshot_name(file->group, file->number, /* temporary= */ false, out);
        break;
    }
}

void file_check_path(const char *dir, const struct file_check_file *file,
                     char out[FILE_CHECK_PATH_BYTES])
{
    char name[FILE_CHECK_NAME_BYTES];
    file_check_name(file, name);
    (void)snprintf(out, FILE_CHECK_PATH_BYTES, "%s/%s", dir, name);
}

/* ── checking: each returns the bytes that it has taken; 0: it needs more, or has a verdict ──── */

static size_t conclude(struct file_check *file_check, enum file_check_verdict verdict,
                       const char *detail)
{
    file_check->verdict = verdict;
    file_check->detail = detail;
    return 0;
}

static size_t check_meta(struct file_check *file_check, struct slice bytes)
{
    if (bytes.size >= SCRUB_PIECE_BYTES && data_dir_copy_is_partial(bytes)) {
        return 0;
    }
    uint64_t identity = 0, generation = 0;
    if (!data_dir_copy_check(bytes, &identity, &generation)) {
        return conclude(file_check, FILE_CHECK_DAMAGED, "its size or a checksum is wrong");
    }
    if (identity != file_check->identity) {
        return conclude(file_check, FILE_CHECK_FOREIGN, "of another data directory");
    }
    if (generation < file_check->file.generation) {
        return conclude(file_check, FILE_CHECK_DAMAGED, "it is older than what was written");
    }
    return conclude(file_check, FILE_CHECK_GOOD, NULL);
}

static void body_begin(struct file_check *file_check, uint64_t size, uint64_t padding, uint32_t crc)
{
    file_check->body.left = size;
    file_check->body.padding = padding;
    file_check->body.crc = 0;
    file_check->body.wanted_crc = crc;
}

static size_t check_body(struct file_check *file_check, struct slice bytes)
{
    size_t size = bytes.size < file_check->body.left ? bytes.size : file_check->body.left;
    file_check->body.crc = crc32c(file_check->body.crc, bytes.data, size);
    file_check->body.left -= size;
    if (file_check->body.left > 0) {
        return size;
    }
    if (file_check->body.crc != file_check->body.wanted_crc) {
        return conclude(file_check, FILE_CHECK_DAMAGED, "the checksum of the contents is wrong");
    }
    /* Reads end on record alignment boundaries, so the padding is incomplete only if the file is
     * truncated. */
    return size + file_check->body.padding <= bytes.size ? size + file_check->body.padding
                                                         : bytes.size;
}

/* Checks both copies of a log segment's header.  Startup needs only one good copy, so corruption of
 * the other would otherwise go unnoticed. */
static size_t check_segment_header(struct file_check *file_check, struct slice bytes)
{
    if (bytes.size < AOF_SEGMENT_START) {
        return 0;
    }
    for (size_t at = 0; at < AOF_SEGMENT_START; at += AOF_HEADER_COPY_BYTES) {
        struct aof_header header;
        struct slice copy = slice_make(bytes.data + at, AOF_HEADER_COPY_BYTES);
        if (aof_header_read(copy, &header) != AOF_HEADER_GOOD ||
            header.identity != file_check->identity || header.number != file_check->file.number) {
            file_check->offset = at;
            return conclude(file_check, FILE_CHECK_DAMAGED, "a copy of the header is wrong");
        }
    }
    return AOF_SEGMENT_START;
}

static size_t check_record(struct file_check *file_check, struct slice bytes)
{
    if (file_check->sequence >= file_check->file.end) {
        return conclude(file_check, FILE_CHECK_GOOD, NULL);
    }
    if (bytes.size < AOF_RECORD_HEADER_BYTES) {
        return 0;
    }
    uint32_t nonce = aof_nonce(file_check->identity, file_check->file.number);
    struct aof_frame frame = aof_frame_load(bytes.data);
    if (load_u32(bytes.data) != aof_frame_crc(bytes.data, nonce, file_check->offset) ||
        frame.sequence != file_check->sequence) {
        return conclude(file_check, FILE_CHECK_DAMAGED,
                        "a record is not there, or its header is wrong");
    }
    file_check->sequence++;
    size_t padding = aof_frame_size(frame.body_size) - AOF_RECORD_HEADER_BYTES - frame.body_size;
    body_begin(file_check, frame.body_size, padding, frame.body_crc);
    return AOF_RECORD_HEADER_BYTES;
}

static size_t check_snapshot(struct file_check *file_check, struct slice bytes)
{
    struct snapshot_decoder *decoder = &file_check->decoder;
    struct slice body;
    uint32_t entries = 0, size = 0, crc = 0;
    switch (snapshot_decode(decoder, bytes, &body, &entries)) {
    case SNAPSHOT_ITEM_HEADER:
    case SNAPSHOT_ITEM_AUX:
    case SNAPSHOT_ITEM_BLOCK:
        return decoder->offset - file_check->offset;
    case SNAPSHOT_ITEM_MORE:
        if (!snapshot_decode_pass(decoder, bytes, &size, &crc)) {
            return 0;
        }
        body_begin(file_check, size, /* padding= */ 0, crc);
        return SNAPSHOT_FRAME_BYTES;
    case SNAPSHOT_ITEM_FOOTER:
        return conclude(file_check, FILE_CHECK_GOOD, NULL);
    case SNAPSHOT_ITEM_DAMAGED:
    case SNAPSHOT_ITEM_FOREIGN:
    case SNAPSHOT_ITEM_TOO_NEW:
        break;
    }
    return conclude(file_check, FILE_CHECK_DAMAGED, decoder->detail);
}

static size_t check_next(struct file_check *file_check, struct slice bytes)
{
    if (file_check->body.left > 0) {
        return check_body(file_check, bytes);
    }
    file_check->offset = file_check->checked_bytes;
    switch (file_check->file.kind) {
    case FILE_CHECK_META:
        return check_meta(file_check, bytes);
    case FILE_CHECK_LOG:
        return file_check->offset == 0 ? check_segment_header(file_check, bytes)
                                       : check_record(file_check, bytes);
    case FILE_CHECK_SNAPSHOT:
        return check_snapshot(file_check, bytes);
    }
    UNREACHABLE();
}

static void check_piece(struct file_check *file_check, size_t size)
{
    struct buffer *window = &file_check->window;
    buffer_append(window, file_check->piece, size);
    file_check->read_bytes += size;
    size_t at = 0;
    for (size_t taken = size; taken > 0; at += taken) {
        taken = check_next(file_check, slice_make(window->data + at, window->size - at));
        file_check->checked_bytes += taken;
    }
    buffer_consume(window, at);
    if (file_check->verdict == FILE_CHECK_PENDING && size < SCRUB_PIECE_BYTES) {
        (void)conclude(file_check, FILE_CHECK_DAMAGED, "the file is cut short");
    }
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

static void submit(struct file_check *file_check, enum io_file_kind kind)
{
    file_check->op = (struct io_file_op){
        .kind = kind,
        .flags = IO_FILE_BULK | IO_FILE_UNCACHED,
        .path = file_check->path,
        .file = file_check->descriptor,
        .data = file_check->piece,
        .size = SCRUB_PIECE_BYTES,
        .offset = file_check->read_bytes,
        .owner = file_check,
    };
    file_check->is_busy = true;
    io_file_submit(file_check->io, &file_check->op);
}

void file_check_begin(struct file_check *file_check, const struct file_check_file *file)
{
    ASSERT(!file_check->is_busy);
    if (file_check->piece == NULL) {
        file_check->piece = mem_zalloc_aligned(IO_UNCACHED_ALIGN_BYTES, SCRUB_PIECE_BYTES);
    }
    file_check->file = *file;
    file_check->descriptor = -1;
    file_check->failures = 0;
    file_check->read_bytes = file_check->checked_bytes = file_check->offset = 0;
    file_check->window.size = 0;
    file_check->sequence = file->first;
    file_check->body.left = 0;
    file_check->verdict = FILE_CHECK_PENDING;
    file_check_path(file_check->dir, file, file_check->path);
    submit(file_check, IO_FILE_OPEN);
}

/* Turns a failed file operation into a verdict, or lets it be retried.  File systems with their own
 * checksums report corruption as EBADMSG or EUCLEAN. */
static void take_error(struct file_check *file_check, int error)
{
    bool is_damage = error == EIO || error == EBADMSG || error == EUCLEAN || error == ENODATA;
    if (error == ENOENT) {
        (void)conclude(file_check, FILE_CHECK_MISSING, "the file is missing");
    } else if (!is_damage || ++file_check->failures == READ_TRIES) {
        file_check->offset = file_check->read_bytes;
        (void)conclude(file_check, is_damage ? FILE_CHECK_DAMAGED : FILE_CHECK_REFUSED,
                       strerror(error));
    }
}

enum file_check_verdict file_check_step(struct file_check *file_check)
{
    ASSERT(!file_check->is_busy);
    enum io_file_kind next = file_check->op.kind;
    int64_t result = file_check->op.result;
    if (next == IO_FILE_CLOSE) {
        file_check->descriptor = -1;
    } else if (result < 0) {
        take_error(file_check, (int)-result);
    } else if (next == IO_FILE_OPEN) {
        file_check->descriptor = (int)result;
        next = IO_FILE_SIZE;
    } else if (next == IO_FILE_SIZE) {
        struct snapshot_file name = { file_check->file.group, file_check->file.number };
        snapshot_decoder_init(&file_check->decoder, &name, file_check->identity, (uint64_t)result);
        next = IO_FILE_READ;
    } else {
        file_check->failures = 0;
        check_piece(file_check, (size_t)result);
    }
    if (file_check->verdict != FILE_CHECK_PENDING && file_check->descriptor < 0) {
        return file_check->verdict;
    }
    submit(file_check, file_check->verdict == FILE_CHECK_PENDING ? next : IO_FILE_CLOSE);
    return FILE_CHECK_PENDING;
}

void file_check_end(struct file_check *file_check)
{
    ASSERT(!file_check->is_busy);
    const struct io_file_op *last = &file_check->op;
    int descriptor = last->kind == IO_FILE_OPEN ? (int)last->result : file_check->descriptor;
    if (file_check->piece != NULL && last->kind != IO_FILE_CLOSE && descriptor >= 0) {
        struct io_file_op op = { .kind = IO_FILE_CLOSE, .file = descriptor };
        /* The result of closing can be ignored, because the file was only read. */
        (void)io_file_run(file_check->io, &op);
    }
    mem_free(file_check->piece);
    file_check->piece = NULL;
    buffer_free(&file_check->window);
}
