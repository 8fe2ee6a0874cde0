/*
 * stash.h — a file that one process leaves to the next: numbers and texts, read once in the order
 * in which they were written.
 *
 * A number is a u64, and a text is its size and its bytes.  The last number is the CRC-32C of all
 * before it.  All calls block.  After a failure they do nothing, and stash_close reports it.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"

struct io;

struct stash {
    struct io *io;
    int file;
    int error; /* the first -errno; EBADMSG: it is damaged */
    bool is_written;
    struct buffer bytes; /* that wait to be written, or were read ahead */
    size_t taken;        /* of those that were read */
    uint64_t offset, size;
    uint32_t crc;
};

void stash_create(struct stash *stash, struct io *io, const char *path);
void stash_put(struct stash *stash, uint64_t number);
void stash_put_text(struct stash *stash, struct slice text);

/* What is taken may be damaged until stash_close has returned 0.  After a failure it is 0. */
void stash_open(struct stash *stash, struct io *io, const char *path);
uint64_t stash_take(struct stash *stash);
/* A greater number is damage. */
uint64_t stash_take_up_to(struct stash *stash, uint64_t most);
/* The caller frees it.  It has no spare capacity. */
struct buffer stash_take_text(struct stash *stash);

/* Syncs the file, or verifies it.  < 0: -errno. */
MUST_USE int stash_close(struct stash *stash);
