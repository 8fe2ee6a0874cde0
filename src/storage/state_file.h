/*
 * state_file.h — a checksummed file in which a process leaves state for its next start.  It holds
 * numbers and strings, which are read once, in the order in which they were written.
 *
 * A number is a u64, and a string is its size followed by its bytes.  The last number is the
 * CRC-32C of everything before it.  All calls block.  After a failure they do nothing, and
 * state_file_close reports the error.
 */
#pragma once

#include "base/buffer.h"

struct io;

struct state_file {
    struct io *io;
    int file;
    /* The first error, as -errno, or 0.  -EBADMSG means that the file is corrupt. */
    int error;
    bool is_written;
    /* The bytes that are waiting to be written, or that were read ahead. */
    struct buffer bytes;
    /* How many of the read-ahead bytes in `bytes` have been consumed. */
    size_t taken;
    uint64_t offset, size;
    uint32_t crc;
};

void state_file_create(struct state_file *state_file, struct io *io, const char *path);
void state_file_put(struct state_file *state_file, uint64_t number);
void state_file_put_text(struct state_file *state_file, struct slice text);

/* Opens the file for reading.  Values read from it are unverified until state_file_close has
 * returned 0.  After a failure all values read as 0. */
void state_file_open(struct state_file *state_file, struct io *io, const char *path);
uint64_t state_file_take(struct state_file *state_file);
/* Reads the next number.  If it is greater than `most`, the file counts as corrupt and 0 is
 * returned. */
uint64_t state_file_take_up_to(struct state_file *state_file, uint64_t most);
/* Reads the next string into a new buffer, which has no spare capacity.  The caller frees it. */
struct buffer state_file_take_text(struct state_file *state_file);

/* Closes the file, after syncing it if it was written, or verifying its checksum if it was read.
 * Returns 0, or the first error as -errno. */
[[nodiscard]] int state_file_close(struct state_file *state_file);
