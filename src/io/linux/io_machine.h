/*
 * io_machine.h — what Linux says of the machine.
 *
 * A node asks through io.h, so that it can be simulated.
 */
#pragma once

#include "io/io.h"

#include <stdbool.h>
#include <stdint.h>

/* Reads the beginning of a small file, NUL-terminated; "" when there is none. */
void io_machine_read_head(const char *path, char *out, size_t size);
/* Writes at most IO_MACHINE_BOOT_BYTES, NUL included; see io_machine_boot. */
void io_machine_read_boot(char *out);
bool io_machine_is_virtual(void);
/* That the process may run on, and has the time of: at least 1. */
uint32_t io_machine_processors(void);
struct io_quota io_machine_quota(void);
/* The least that the cgroups in `membership` (the text of /proc/self/cgroup) and those above them
 * allow, in version 1 or 2.  `mount` is /sys/fs/cgroup. */
struct io_quota io_machine_quota_of(const char *membership, const char *mount);
