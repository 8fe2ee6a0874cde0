/*
 * key_file.c — see key_file.h.
 */
#include "control/membership/key_file.h"

#include "base/buffer.h"
#include "base/compiler.h"
#include "base/crc32c.h"
#include "base/endian.h"
#include "io/io.h"

enum { FORMAT = 1, AT_RANK = 1, AT_CLUSTER = 2, AT_KEY = 18, AT_CRC = 50, FILE_BYTES = 54 };

static const char *path_make(struct buffer *path, const char *dir, const char *suffix)
{
    buffer_printf(path, "%s/cluster-key%s", dir, suffix);
    buffer_append_byte(path, '\0');
    return path->data;
}

static int64_t run(struct io *io, struct io_file_op op)
{
    return io_file_run(io, &op);
}

bool key_file_read(struct io *io, const char *dir, const uint8_t cluster_id[16],
                   struct peer_key *out)
{
    CLEANUP(buffer_free) struct buffer path = { 0 };
    char bytes[FILE_BYTES];
    int64_t file =
        run(io, (struct io_file_op){ .kind = IO_FILE_OPEN, .path = path_make(&path, dir, "") });
    if (file < 0) {
        return false;
    }
    int64_t size =
        run(io, (struct io_file_op){
                    .kind = IO_FILE_READ, .file = (int)file, .data = bytes, .size = FILE_BYTES });
    (void)run(io, (struct io_file_op){ .kind = IO_FILE_CLOSE, .file = (int)file });
    if (size != FILE_BYTES || load_u32(bytes + AT_CRC) != crc32c(0, bytes, AT_CRC) ||
        bytes[0] != FORMAT || !peer_key_is_shared((uint8_t)bytes[AT_RANK]) ||
        memcmp(bytes + AT_CLUSTER, cluster_id, AT_KEY - AT_CLUSTER) != 0) {
        return false;
    }
    out->rank = (enum peer_key_rank)bytes[AT_RANK];
    memcpy(out->bytes, bytes + AT_KEY, PEER_KEY_BYTES);
    return true;
}

int key_file_write(struct io *io, const char *dir, const uint8_t cluster_id[16],
                   const struct peer_key *key)
{
    CLEANUP(buffer_free) struct buffer path = { 0 };
    CLEANUP(buffer_free) struct buffer temporary = { 0 };
    char bytes[FILE_BYTES] = { FORMAT, (char)key->rank };
    memcpy(bytes + AT_CLUSTER, cluster_id, AT_KEY - AT_CLUSTER);
    memcpy(bytes + AT_KEY, key->bytes, PEER_KEY_BYTES);
    store_u32(bytes + AT_CRC, crc32c(0, bytes, AT_CRC));
    int64_t file = run(io, (struct io_file_op){ .kind = IO_FILE_OPEN,
                                                .path = path_make(&temporary, dir, ".tmp"),
                                                .flags = IO_FILE_RDWR | IO_FILE_CREATE });
    if (file < 0) {
        return (int)file;
    }
    int64_t result = run(io, (struct io_file_op){ .kind = IO_FILE_WRITE,
                                                  .flags = IO_FILE_THEN_SYNC,
                                                  .file = (int)file,
                                                  .data = bytes,
                                                  .size = FILE_BYTES });
    (void)run(io, (struct io_file_op){ .kind = IO_FILE_CLOSE, .file = (int)file });
    if (result >= 0) {
        result = run(io, (struct io_file_op){ .kind = IO_FILE_RENAME,
                                              .path = temporary.data,
                                              .path_to = path_make(&path, dir, "") });
    }
    if (result >= 0) {
        result = run(io, (struct io_file_op){ .kind = IO_FILE_SYNC_DIR, .path = dir });
    }
    return result < 0 ? (int)result : 0;
}
