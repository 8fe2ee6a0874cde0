/*
 * io_machine_info.c — see io_machine_info.h.
 */
#include "io/linux/io_machine_info.h"

#include "base/text.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/types.h>
#include <unistd.h>

void io_machine_read_head(const char *path, char *out, size_t size)
{
    int file = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t got = file < 0 ? -1 : read(file, out, size - 1);
    if (file >= 0) {
        (void)close(file);
    }
    out[got > 0 ? got : 0] = '\0';
}

void io_machine_read_boot(char *out)
{
    io_machine_read_head("/proc/sys/kernel/random/boot_id", out, IO_MACHINE_BOOT_BYTES);
    out[strcspn(out, "\n")] = '\0';
}

bool io_machine_lacks_hypervisor(const char *cpuinfo)
{
    const char *flags = strstr(cpuinfo, "\nflags");
    return flags != NULL && strchr(flags + 1, '\n') != NULL && strstr(flags, " hypervisor") == NULL;
}

/* Detects a virtual machine on x86 by the CPU flag "hypervisor" or by Xen's directory.  A machine
 * that hides either place is assumed to be virtual, which is the safe answer.  So are other
 * architectures, which do not tell reliably. */
bool io_machine_is_virtual(void)
{
#if defined(__x86_64__)
    /* The first processor's flags fit: they begin after about 400 bytes, and take fewer than
     * 3000. */
    char processor[4096];
    io_machine_read_head("/proc/cpuinfo", processor, sizeof(processor));
    bool lacks_xen = access("/sys/kernel", F_OK) == 0 &&
                     access("/sys/hypervisor/type", F_OK) != 0 && errno == ENOENT;
    return !io_machine_lacks_hypervisor(processor) || !lacks_xen;
#else
    return true;
#endif
}

/* The C library asks the kernel by a system call, so this works without /proc. */
uint64_t io_machine_memory_bytes(void)
{
    return (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
}

static uint32_t processors_allowed(void)
{
    cpu_set_t allowed;
    CPU_ZERO(&allowed);
    /* This call fails on a machine with more than 1024 processors, which do not fit into
     * cpu_set_t. */
    int failed = sched_getaffinity(0, sizeof(allowed), &allowed);
    int count = failed == 0 ? CPU_COUNT(&allowed) : (int)sysconf(_SC_NPROCESSORS_ONLN);
    return count > 0 ? (uint32_t)count : 1;
}

uint32_t io_machine_processors(void)
{
    uint64_t millicores = io_machine_quota().millicores;
    return millicores != 0 ? (uint32_t)((millicores + 999) / 1000) : processors_allowed();
}

/* ── cgroups ─────────────────────────────────────────────────────────────────────────────────── */

/* Returns the first or second number in a cgroup's file.  Returns 0 if it is missing, "max" or
 * "-1". */
static uint64_t number_read(const char *cgroup, const char *name, bool is_second)
{
    char path[PATH_MAX];
    char text[64] = "";
    if (snprintf(path, sizeof(path), "%s/%s", cgroup, name) < (int)sizeof(path)) {
        io_machine_read_head(path, text, sizeof(text));
    }
    const char *word = text;
    if (is_second) {
        word += strcspn(word, " ");
        word += strspn(word, " ");
    }
    uint64_t number = 0;
    return text_to_u64(slice_make(word, strcspn(word, " \n")), &number) ? number : 0;
}

static void lower(uint64_t *limit, uint64_t other)
{
    if (other != 0 && (*limit == 0 || other < *limit)) {
        *limit = other;
    }
}

static uint64_t millicores_of(uint64_t quota_us, uint64_t period_us)
{
    return period_us != 0 ? quota_us * 1000 / period_us : 0;
}

typedef void cgroup_read_fn(const char *cgroup, struct io_quota *quota);

/* Lowers `quota` to the limits of a v2 cgroup.  memory.high counts as a limit, because beyond it
 * the kernel throttles the process to a halt. */
static void unified_read(const char *cgroup, struct io_quota *quota)
{
    lower(&quota->memory_bytes, number_read(cgroup, "memory.max", false));
    lower(&quota->memory_bytes, number_read(cgroup, "memory.high", false));
    lower(&quota->millicores, millicores_of(number_read(cgroup, "cpu.max", false),
                                            number_read(cgroup, "cpu.max", true)));
}

static void memory_read(const char *cgroup, struct io_quota *quota)
{
    lower(&quota->memory_bytes, number_read(cgroup, "memory.limit_in_bytes", false));
}

static void cpu_read(const char *cgroup, struct io_quota *quota)
{
    lower(&quota->millicores, millicores_of(number_read(cgroup, "cpu.cfs_quota_us", false),
                                            number_read(cgroup, "cpu.cfs_period_us", false)));
}

/* Reads the limits of a cgroup and of all its ancestors.  A container may see the host's path for
 * its cgroup, but have it mounted at the root; then only the root exists. */
static void hierarchy_read(const char *mount, const char *controller, struct slice name,
                           cgroup_read_fn *read_one, struct io_quota *quota)
{
    for (size_t size = name.size; size > 0; size--) {
        if (size == name.size || name.data[size - 1] == '/') {
            char cgroup[PATH_MAX];
            (void)snprintf(cgroup, sizeof(cgroup), "%s/%s%.*s", mount, controller, (int)size,
                           name.data);
            read_one(cgroup, quota);
        }
    }
}

/* Returns true if a cgroup controller list such as "cpu,cpuacct:..." contains `controller`. */
static bool has_controller(const char *list, const char *controller)
{
    for (;;) {
        size_t size = strcspn(list, ",:");
        if (slice_equal(slice_make(list, size), slice_from(controller))) {
            return true;
        }
        if (list[size] != ',') {
            return false;
        }
        list += size + 1;
    }
}

/* Each line of `membership` is "number:controllers:name".  The line for cgroup v2 names no
 * controller. */
struct io_quota io_machine_quota_of(const char *membership, const char *mount)
{
    struct io_quota quota = { 0 };
    for (const char *line = membership, *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
        const char *first = memchr(line, ':', (size_t)(end - line));
        const char *second = first != NULL ? memchr(first + 1, ':', (size_t)(end - first)) : NULL;
        if (second == NULL) {
            continue;
        }
        struct slice name = slice_make(second + 1, (size_t)(end - second - 1));
        if (has_controller(first + 1, "")) {
            hierarchy_read(mount, "", name, unified_read, &quota);
        }
        if (has_controller(first + 1, "memory")) {
            hierarchy_read(mount, "memory", name, memory_read, &quota);
        }
        if (has_controller(first + 1, "cpu")) {
            hierarchy_read(mount, "cpu", name, cpu_read, &quota);
        }
    }
    return quota;
}

struct io_quota io_machine_quota(void)
{
    char membership[8192];
    io_machine_read_head("/proc/self/cgroup", membership, sizeof(membership));
    struct io_quota quota = io_machine_quota_of(membership, "/sys/fs/cgroup");
    uint64_t memory_bytes = io_machine_memory_bytes();
    return (struct io_quota){
        .memory_bytes = quota.memory_bytes < memory_bytes ? quota.memory_bytes : 0,
        .millicores = quota.millicores / 1000 < processors_allowed() ? quota.millicores : 0,
        .machine_bytes = memory_bytes,
    };
}
