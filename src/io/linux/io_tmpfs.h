/*
 * io_tmpfs.h — the notes of io_note.h, as small files that are mapped from a tmpfs.
 *
 * They lie in the folder minidb-UID of $RUNTIME_DIRECTORY, which systemd sets, or else of /dev/shm.
 * Other users may write to /dev/shm, so the folder is used only if nobody else can change it.  A
 * process holds a lock on its note, and any other process gets only a copy of the words.
 *
 * Private to src/io.
 */
#pragma once

#include "io/io_note.h"

/* With more notes than this, each opening deletes the oldest one that is not in use.  A note takes
 * one page, and stays behind after every stop that is not clean. */
enum { IO_TMPFS_NOTES_MAX = 1024 };

/* Returns -EPERM if the folder is not private, and -EMEDIUMTYPE if it is not on a tmpfs. */
int io_tmpfs_note_open(struct io *io, const char *name, struct io_note **out_note);
void io_tmpfs_note_close(struct io *io, struct io_note *note, bool is_kept);
