/*
 * io_machine_info.h — reads facts about the machine from Linux: boot id, virtualisation, processors
 * and cgroup limits.
 *
 * The server gets them through io.h, so that they can be simulated.
 */
#pragma once

#include "io/io.h"

#include <stdint.h>

/* Reads the beginning of a small file into `out` as a NUL-terminated string, which is empty if the
 * file cannot be read. */
void io_machine_read_head(const char *path, char *out, size_t size);
/* Writes the kernel's boot id to `out`, using at most IO_MACHINE_BOOT_BYTES including the NUL. */
void io_machine_read_boot(char *out);
bool io_machine_is_virtual(void);
/* Returns true if this beginning of /proc/cpuinfo has a whole line of flags, and no hypervisor
 * among them. */
bool io_machine_lacks_hypervisor(const char *cpuinfo);
uint64_t io_machine_memory_bytes(void);
/* Returns the number of processors that the process can use, given its CPU affinity and cgroup
 * quota.  The result is at least 1. */
uint32_t io_machine_processors(void);
struct io_quota io_machine_quota(void);
/* Returns the lowest memory and CPU limits of the cgroups (v1 or v2) in `membership` and of their
 * ancestors.  `membership` is the text of /proc/self/cgroup, and `mount` is /sys/fs/cgroup. */
struct io_quota io_machine_quota_of(const char *membership, const char *mount);
