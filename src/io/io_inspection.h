/*
 * io_inspection.h — the argument of IO_FILE_INSPECT, which looks at a directory and at many of its
 * files in one trip to a worker thread.
 *
 * A file that has not changed since the caller saw it last costs one stat.  Of any other file a few
 * bytes are read as well.
 */
#pragma once

#include <stdint.h>

enum { IO_INSPECTED_NAME_BYTES = 64, IO_INSPECTED_HEAD_BYTES = 256, IO_INSPECTED_WORDS = 2 };

/* What the path leads to, compared with the directory that is held open.  It is the result of the
 * operation, unless that is -errno. */
enum io_place {
    IO_PLACE_SAME,
    IO_PLACE_EMPTY,
    /* The held directory was deleted, and the path leads to a new one on the same file system. */
    IO_PLACE_SUCCESSOR,
    /* The path leads elsewhere: the held directory was renamed, unmounted or covered. */
    IO_PLACE_OTHER,
};

/* Eight bytes of a file.  They read as 0 if the file does not have them. */
struct io_inspected_word {
    /* A negative offset counts from the file's end. */
    int64_t offset;
    uint64_t value;
};

/* The caller zeroes it, and sets `name`, `file`, `version` and the offsets of the words. */
struct io_inspected {
    char name[IO_INSPECTED_NAME_BYTES];
    /* An open file that should have this name, or -1. */
    int file;
    /* A number that changes when the file is written or replaced, and is never 0.  The caller
     * passes the one that it knows, or 0, and gets the present one. */
    uint64_t version;
    /* The file's size, or -errno.  Anything but a regular file has the size 0. */
    int64_t size;
    /* True if the name leads to `file`. */
    bool is_held;
    /* True if the version has changed.  Only then are `head` and `words` read. */
    bool is_read;
    char head[IO_INSPECTED_HEAD_BYTES];
    struct io_inspected_word words[IO_INSPECTED_WORDS];
};
