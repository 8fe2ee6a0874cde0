/*
 * io_usage.h — what the process uses of the machine, as the operating system counts it.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct io_cpu_times {
    uint64_t user_us, system_us;                   /* this process, all threads */
    uint64_t user_children_us, system_children_us; /* ended children */
};

struct io_usage {
    uint64_t resident_bytes;
    uint64_t system_memory_bytes;
    uint32_t process_id;
};

/* What the kernel would still give to the process, cgroups aside.  UINT64_MAX: there is no such
 * limit. */
struct io_headroom {
    uint64_t available_bytes; /* of the machine's memory, without swapping */
    uint64_t address_bytes;   /* under RLIMIT_AS and RLIMIT_DATA */
};

/* Whether the kernel may put pages of this process together to huge ones; it does at first. */
void io_huge_pages_allow(bool allow);
struct io_cpu_times io_cpu_times_read(void);
/* Costs some microseconds. */
void io_usage_read(struct io_usage *out_usage);
struct io_headroom io_headroom_read(void);
uint64_t io_addresses_left(void); /* its address_bytes alone */
/* "Linux 6.1.0 x86_64", NUL-terminated, cut to size. */
void io_os_name(char *out, size_t size);
