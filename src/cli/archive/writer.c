/*
 * writer.c — see writer.h.
 */
#include "cli/archive/writer.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

enum { WRITE_BYTES = 256 << 10 };

static struct archive_path open_path(const struct writer *writer)
{
    return archive_path(writer->dir, writer->id, ARCHIVE_OPEN);
}

static bool fail(struct writer *writer)
{
    const char *why = strerror(errno);
    return cli_fail(writer->error, "%s: %s", open_path(writer).text, why);
}

static bool flush(struct writer *writer)
{
    bool is_good = cli_write_all(writer->fd, buffer_slice(&writer->out)) || fail(writer);
    writer->bytes += writer->out.size;
    writer->out.size = 0;
    return is_good;
}

uint64_t writer_next_id(struct writer *writer)
{
    uint64_t now_ms = cli_wall_ms();
    writer->last_id = now_ms > writer->last_id ? now_ms : writer->last_id + 1;
    return writer->last_id;
}

bool writer_begin(struct writer *writer, bool is_gap)
{
    writer->id = writer_next_id(writer);
    writer->bytes = 0;
    writer->has_position = true;
    writer->fd = open(open_path(writer).text, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (writer->fd < 0 || fsync(writer->dir_fd) < 0) {
        return fail(writer);
    }
    increment_put_head(&writer->out, &writer->state, is_gap);
    return flush(writer);
}

bool writer_add(struct writer *writer, const struct increment_record *record, bool is_transaction)
{
    increment_put(&writer->out, &writer->state, record, is_transaction);
    return writer->out.size < WRITE_BYTES || flush(writer);
}

bool writer_sync(struct writer *writer)
{
    if (!flush(writer)) {
        return false;
    }
    if (fdatasync(writer->fd) == 0) {
        return true;
    }
    (void)fail(writer);
    /* Recovery must read what the disk has, and not pages that the kernel gave up writing. */
    (void)posix_fadvise(writer->fd, 0, 0, POSIX_FADV_DONTNEED);
    return false;
}

bool writer_finish(struct writer *writer)
{
    struct archive_path finished = archive_path(writer->dir, writer->id, ARCHIVE_FINISHED);
    struct increment_record end = {
        .kind = INCREMENT_END,
        .stamp = writer->state.position.stamp,
        .time_ms = writer->state.time_ms,
    };
    bool is_good =
        writer_add(writer, &end, /* is_transaction= */ false) && writer_sync(writer) &&
        ((rename(open_path(writer).text, finished.text) == 0 && fsync(writer->dir_fd) == 0) ||
         fail(writer));
    writer_close(writer);
    return is_good;
}

void writer_close(struct writer *writer)
{
    if (writer->fd >= 0) {
        (void)close(writer->fd);
    }
    writer->fd = -1;
    buffer_free(&writer->out);
}

/* What a crash has torn is cut off, and comes again with the stream. */
static bool increment_recover(struct writer *writer)
{
    struct mapped file = { 0 };
    struct increment_reader reader;
    struct increment_record record;
    bool is_finished = false;
    if (!archive_map(writer->dir, writer->id, &file, &is_finished, writer->error)) {
        return false;
    }
    enum increment_result result = increment_take_head(&reader, file.bytes, &record);
    for (; result == INCREMENT_GOOD && record.kind != INCREMENT_END;
         result = increment_take(&reader, &record)) {
        writer->has_position = true;
        writer->state = reader.state;
        writer->bytes = file.bytes.size - reader.rest.size;
    }
    mapped_close(&file);
    if (is_finished) {
        return true;
    }
    if (!writer->has_position) {
        return unlink(file.path) == 0 || fail(writer);
    }
    writer->fd = open(file.path, O_WRONLY | O_APPEND | O_CLOEXEC);
    return writer->fd >= 0 && ftruncate(writer->fd, (off_t)writer->bytes) == 0
               ? writer_finish(writer)
               : fail(writer);
}

static void last_id_raise(struct writer *writer, const struct archive_ids *ids)
{
    if (ids->count > 0 && ids->at[ids->count - 1] > writer->last_id) {
        writer->last_id = ids->at[ids->count - 1];
    }
}

bool writer_recover(struct writer *writer)
{
    struct archive archive;
    bool is_good = archive_open(&archive, writer->dir, /* is_reader= */ false, writer->error);
    last_id_raise(writer, &archive.bases);
    last_id_raise(writer, &archive.increments);
    writer->has_position = false;
    for (uint32_t i = archive.increments.count; is_good && !writer->has_position && i-- > 0;) {
        writer->id = archive.increments.at[i];
        is_good = increment_recover(writer);
    }
    archive_close(&archive);
    return is_good;
}
