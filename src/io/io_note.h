/*
 * io_note.h — a few numbers in the machine's memory, which outlast the process that wrote them.
 *
 * Writing a number is a plain store, and the next process finds it however this one ends.  A note
 * does not depend on any disk.  It may vanish at any time between two processes: at a reboot, with
 * a container, or because the machine has too many.
 *
 * Read next: linux/io_tmpfs.h, node/log_note.h.
 */
#pragma once

#include "base/compiler.h"

#include <stdbool.h>
#include <stdint.h>

struct io;

enum { IO_NOTE_WORDS = 2, IO_NOTE_NAME_BYTES = 40 };

/* A backend's own struct begins with this one. */
struct io_note {
    volatile uint64_t *words; /* There are IO_NOTE_WORDS of them. */
    /* Another process has the note open.  The words are a copy, which no later process finds. */
    bool is_copy;
};

/* Opens the note with this name, or makes one of zeros.  The name is a file name that fits into
 * IO_NOTE_NAME_BYTES.  Returns -errno if the machine has no safe place or no room for it. */
MUST_USE int io_note_open(struct io *io, const char *name, struct io_note **out_note);
/* Frees `note`.  The next process finds its numbers only if it `is_kept`. */
void io_note_close(struct io *io, struct io_note *note, bool is_kept);
