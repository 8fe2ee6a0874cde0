/*
 * io_unix_listener.h — creates a listening Unix socket, and looks after its file.
 *
 * A crash leaves the file behind, so a socket that refuses connections is replaced.  A socket that
 * answers, and any other kind of file, is never removed.
 */
#pragma once

#include "io/io.h"

struct io_unix_file;

/* Returns a non-blocking descriptor that listens, or an error as io_listen_unix does.  On success
 * the caller has to pass *out_file to io_unix_file_remove. */
[[nodiscard]] int io_make_unix_listener(const struct io_unix_options *options,
                                        struct io_unix_file **out_file);
/* Removes the socket's file unless another one has taken its place, and frees `file`, which may be
 * NULL.  The descriptor has to be still open, so that no other file can have its inode. */
void io_unix_file_remove(struct io_unix_file *file);
