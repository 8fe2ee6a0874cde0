/*
 * io_crash_surviving_memory.h — a "note": a few numbers in shared memory that outlive the process
 * that wrote them.
 *
 * Writing a number is a plain store, and the next process finds it however this one ends.  A note
 * does not depend on any disk.  It may vanish at any time between two processes: at a reboot, with
 * its container, or because the machine has too many notes.
 *
 * Read next: linux/io_crash_surviving_tmpfs.h, node/lost_log_write_detector.h.
 */
#pragma once

#include <stdint.h>

struct io;

enum { IO_NOTE_WORDS = 2, IO_NOTE_NAME_BYTES = 40 };

/* A few numbers in shared memory that survive a process restart.  Each I/O backend embeds this
 * struct at the start of its own. */
struct io_note {
    /* The IO_NOTE_WORDS numbers that survive a restart of the process. */
    volatile uint64_t *words;
    /* True if another process has the shared memory open.  `words` is then a private copy, which no
     * later process finds. */
    bool is_copy;
};

/* Opens the shared-memory note `name`, or creates it filled with zeros.  The name is a file name
 * that fits into IO_NOTE_NAME_BYTES.  Returns -errno if the machine has no safe place or no room
 * for it. */
[[nodiscard]] int io_note_open(struct io *io, const char *name, struct io_note **out_note);
/* Frees `note`.  The values stored in it stay in shared memory for the next process only if
 * `is_kept` is true. */
void io_note_close(struct io *io, struct io_note *note, bool is_kept);
