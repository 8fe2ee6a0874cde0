/*
 * writer.h — appends the stream of changes to the increments of a directory.
 *
 * After a failure nothing in memory counts: the writer is closed, and recovers from the files as it
 * does after a crash.
 */
#pragma once

#include "cli/archive/archive.h"
#include "io/io.h"

struct writer {
    const char *dir; /* borrowed, as the next two */
    struct io *io;   /* takes all writes; NULL: this machine, which needs no loop for them */
    struct buffer *error;
    int fd;            /* of the open increment; -1: none */
    uint64_t id;       /* of that, or of the last one */
    uint64_t last_id;  /* of all increments and bases */
    uint64_t bytes;    /* written to it */
    bool has_position; /* the directory has an increment, and `state` is its end */
    struct increment_state state;
    struct buffer out;
};

/* Finds where the increments end, and finishes one that was left open. */
MUST_USE bool writer_recover(struct writer *writer);
/* Greater than all before, even if the clock has stepped back. */
uint64_t writer_next_id(struct writer *writer);
/* Opens an increment at writer->state. */
MUST_USE bool writer_begin(struct writer *writer, bool is_gap);
/* A commit of so many commands; of none: a heartbeat, with its notes. */
MUST_USE bool writer_add(struct writer *writer, uint64_t stamp, uint64_t time_ms,
                         struct slice commands, size_t count);
MUST_USE bool writer_sync(struct writer *writer);
MUST_USE bool writer_finish(struct writer *writer);
void writer_close(struct writer *writer);
