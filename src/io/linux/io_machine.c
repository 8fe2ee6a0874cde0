/*
 * io_machine.c — see io_machine.h.
 */
#include "io/linux/io_machine.h"

#include "io/io.h"

#include <fcntl.h>
#include <sched.h>
#include <string.h>
#include <sys/types.h>
#include <unistd.h>

/* The beginning of a small file, NUL-terminated; "" when there is none. */
static void head_read(const char *path, char *out, size_t size)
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
    head_read("/proc/sys/kernel/random/boot_id", out, IO_MACHINE_BOOT_BYTES);
    out[strcspn(out, "\n")] = '\0';
}

/* x86 has a bit for it, which is one of the first processor's flags; Xen has a directory.  Other
 * processors do not say, and their hosts need not: it is safe to take such a machine for one. */
bool io_machine_is_virtual(void)
{
#if defined(__x86_64__)
    char processor[4096]; /* its flags begin after some 400 bytes, and have less than 3000 */
    head_read("/proc/cpuinfo", processor, sizeof(processor));
    return strstr(processor, " hypervisor ") != NULL || access("/sys/hypervisor/type", F_OK) == 0;
#else
    return true;
#endif
}

static uint32_t processors_allowed(void)
{
    cpu_set_t allowed;
    CPU_ZERO(&allowed);
    int failed = sched_getaffinity(0, sizeof(allowed), &allowed); /* more than 1024 do not fit */
    int count = failed == 0 ? CPU_COUNT(&allowed) : (int)sysconf(_SC_NPROCESSORS_ONLN);
    return count > 0 ? (uint32_t)count : 1;
}
