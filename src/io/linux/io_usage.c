/*
 * io_usage.c — getrusage, getrlimit, sysconf, prctl and /proc.
 */
#include "io/linux/io_usage.h"

#include "io/linux/io_machine_info.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

static uint64_t microseconds(struct timeval time)
{
    return (uint64_t)time.tv_sec * 1000000 + (uint64_t)time.tv_usec;
}

/* The columns of /proc/self/statm. */
enum statm_column { STATM_MAPPED = 0, STATM_RESIDENT = 1, STATM_DATA = 5 };

static uint64_t statm_bytes(enum statm_column wanted)
{
    char text[128];
    char *at = text;
    uint64_t pages = 0;
    io_machine_read_head("/proc/self/statm", text, sizeof(text));
    for (unsigned column = 0; column <= wanted; column++) {
        pages = strtoull(at, &at, 10);
    }
    return pages * (uint64_t)sysconf(_SC_PAGESIZE);
}

static uint64_t left_under(struct rlimit limit, enum statm_column column)
{
    if (limit.rlim_cur == RLIM_INFINITY) {
        return UINT64_MAX;
    }
    uint64_t used = statm_bytes(column);
    return limit.rlim_cur > used ? limit.rlim_cur - used : 0;
}

uint64_t io_addresses_left(void)
{
    struct rlimit mapped = { .rlim_cur = RLIM_INFINITY };
    struct rlimit data = mapped;
    (void)getrlimit(RLIMIT_AS, &mapped);
    (void)getrlimit(RLIMIT_DATA, &data);
    uint64_t mapped_left = left_under(mapped, STATM_MAPPED);
    uint64_t data_left = left_under(data, STATM_DATA);
    return mapped_left < data_left ? mapped_left : data_left;
}

/* Where /proc/meminfo is hidden, all that this process has not taken counts as available.  The free
 * memory that the kernel tells otherwise would leave out the page cache. */
static uint64_t available_bytes(void)
{
    static const char name[] = "MemAvailable:";
    char text[256]; /* it is the third line */
    io_machine_read_head("/proc/meminfo", text, sizeof(text));
    const char *line = strstr(text, name);
    if (line != NULL) {
        return strtoull(line + strlen(name), NULL, 10) * 1024;
    }
    uint64_t all = io_machine_memory_bytes(), own = statm_bytes(STATM_RESIDENT);
    return all > own ? all - own : 0;
}

struct io_headroom io_headroom_read(void)
{
    return (struct io_headroom){
        .available_bytes = available_bytes(),
        .address_bytes = io_addresses_left(),
    };
}

struct io_cpu_times io_cpu_times_read(void)
{
    struct rusage self = { 0 }, children = { 0 };
    (void)getrusage(RUSAGE_SELF, &self);
    (void)getrusage(RUSAGE_CHILDREN, &children);
    return (struct io_cpu_times){
        .user_us = microseconds(self.ru_utime),
        .system_us = microseconds(self.ru_stime),
        .user_children_us = microseconds(children.ru_utime),
        .system_children_us = microseconds(children.ru_stime),
    };
}

void io_usage_read(struct io_usage *out_usage)
{
    *out_usage = (struct io_usage){
        .resident_bytes = statm_bytes(STATM_RESIDENT),
        .system_memory_bytes = io_machine_memory_bytes(),
        .process_id = (uint32_t)getpid(),
    };
}

/* With pages of 16 or 64 KiB a huge one has 32 or 512 MiB, which its first byte would take. */
void io_huge_pages_allow(bool allow)
{
    bool are_small = sysconf(_SC_PAGESIZE) == 4096;
    (void)prctl(PR_SET_THP_DISABLE, allow && are_small ? 0 : 1, 0, 0, 0);
}

void io_os_name(char *out, size_t size)
{
    struct utsname name;
    if (uname(&name) < 0) {
        memset(&name, 0, sizeof(name));
    }
    (void)snprintf(out, size, "%s %s %s", name.sysname, name.release, name.machine);
}
