/*
 * io_notify.h — tells systemd how the process is.  Private to src/io; others call io_notify.
 */
#pragma once

struct io;

int io_notify_manager(struct io *io, const char *state);
