/*
 * free_space.h — the free space at the data directory, as INFO and the status page show it.
 *
 * A file system can hang, so a worker thread asks it every few seconds, and commands get the last
 * answer.  The log's own measurement cannot serve: it is taken only when the log needs more space.
 */
#pragma once

#include "io/io.h"

/* The node owns it.  A zeroed one never measures. */
struct free_space {
    struct io_file_op op;
    bool is_measuring;
    uint64_t due_ns;
    /* This is the last answer, which is negative if it was an error. */
    int64_t result;
};

/* Takes the first measurement on this thread.  `path` is borrowed. */
void free_space_start(struct free_space *space, struct io *io, const char *path);
void free_space_tick(struct free_space *space, struct io *io, uint64_t now_ns);
/* Returns whether the event was the end of a measurement. */
bool free_space_take_event(struct free_space *space, const struct io_event *event);
/* Returns -1 if the free space is not known. */
int64_t free_space_bytes(const struct free_space *space);
