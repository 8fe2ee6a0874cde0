/*
 * stash.c — see stash.h.
 */
#include "storage/stash.h"

#include "base/crc32c.h"
#include "base/endian.h"
#include "base/mem.h"
#include "io/io.h"

#include <errno.h>

enum { PIECE_BYTES = 256 << 10 };

static void fail(struct stash *stash, int error)
{
    stash->error = stash->error != 0 ? stash->error : error;
}

static int64_t run(struct stash *stash, struct io_file_op op)
{
    op.file = stash->file;
    op.offset = stash->offset;
    int64_t result = stash->error != 0 ? stash->error : io_file_run(stash->io, &op);
    fail(stash, result < 0 ? (int)result : 0);
    return result;
}

static void begin(struct stash *stash, struct io *io, const char *path, uint32_t flags)
{
    *stash = (struct stash){ .io = io, .is_written = flags != IO_FILE_RDONLY };
    stash->file =
        (int)run(stash, (struct io_file_op){ .kind = IO_FILE_OPEN, .path = path, .flags = flags });
}

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

void stash_create(struct stash *stash, struct io *io, const char *path)
{
    begin(stash, io, path, IO_FILE_RDWR | IO_FILE_CREATE | IO_FILE_TRUNC);
}

static void flush(struct stash *stash, uint32_t flags)
{
    (void)run(stash, (struct io_file_op){ .kind = IO_FILE_WRITE,
                                          .flags = flags,
                                          .data = stash->bytes.data,
                                          .size = stash->bytes.size });
    stash->offset += stash->bytes.size;
    stash->bytes.size = 0;
}

static void put(struct stash *stash, const char *from, size_t size)
{
    while (size > 0 && stash->error == 0) {
        size_t part = size < PIECE_BYTES ? size : PIECE_BYTES;
        if (stash->bytes.size + part > PIECE_BYTES) {
            flush(stash, /* flags= */ 0);
        }
        buffer_append(&stash->bytes, from, part);
        stash->crc = crc32c(stash->crc, from, part);
        from += part;
        size -= part;
    }
}

void stash_put(struct stash *stash, uint64_t number)
{
    char bytes[sizeof(number)];
    store_u64(bytes, number);
    put(stash, bytes, sizeof(bytes));
}

void stash_put_text(struct stash *stash, struct slice text)
{
    stash_put(stash, text.size);
    put(stash, text.data, text.size);
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

void stash_open(struct stash *stash, struct io *io, const char *path)
{
    begin(stash, io, path, IO_FILE_RDONLY);
    int64_t size = run(stash, (struct io_file_op){ .kind = IO_FILE_SIZE });
    stash->size = size > 0 ? (uint64_t)size : 0;
}

static void refill(struct stash *stash)
{
    stash->bytes.size = stash->taken = 0;
    char *to = buffer_reserve(&stash->bytes, PIECE_BYTES);
    int64_t got =
        run(stash, (struct io_file_op){ .kind = IO_FILE_READ, .data = to, .size = PIECE_BYTES });
    if (got <= 0) {
        fail(stash, -EBADMSG);
        return;
    }
    stash->bytes.size = (size_t)got;
    stash->offset += (uint64_t)got;
}

static void take(struct stash *stash, char *to, size_t size)
{
    while (size > 0 && stash->error == 0) {
        if (stash->taken == stash->bytes.size) {
            refill(stash);
        }
        size_t left = stash->bytes.size - stash->taken;
        size_t part = size < left ? size : left;
        memcpy(to, stash->bytes.data + stash->taken, part);
        stash->crc = crc32c(stash->crc, to, part);
        stash->taken += part;
        to += part;
        size -= part;
    }
}

uint64_t stash_take_up_to(struct stash *stash, uint64_t most)
{
    char bytes[sizeof(most)] = { 0 };
    take(stash, bytes, sizeof(bytes));
    fail(stash, load_u64(bytes) > most ? -EBADMSG : 0);
    return stash->error == 0 ? load_u64(bytes) : 0;
}

uint64_t stash_take(struct stash *stash)
{
    return stash_take_up_to(stash, UINT64_MAX);
}

struct buffer stash_take_text(struct stash *stash)
{
    size_t size = stash_take_up_to(stash, stash->size);
    struct buffer text = { .data = size > 0 ? mem_alloc(size) : NULL, .capacity = size };
    take(stash, text.data, size);
    text.size = stash->error == 0 ? size : 0;
    return text;
}

int stash_close(struct stash *stash)
{
    uint32_t crc = stash->crc;
    if (stash->is_written) {
        stash_put(stash, crc);
        flush(stash, IO_FILE_THEN_SYNC);
    } else if (stash_take(stash) != crc) {
        fail(stash, -EBADMSG);
    }
    if (stash->file >= 0) {
        struct io_file_op op = { .kind = IO_FILE_CLOSE, .file = stash->file };
        (void)io_file_run(stash->io, &op);
    }
    buffer_free(&stash->bytes);
    return stash->error;
}
