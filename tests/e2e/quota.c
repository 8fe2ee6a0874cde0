/*
 * quota.c — preloaded, it makes a full disk look like a quota that is used up.
 */
#include <errno.h>
#include <sys/syscall.h>
#include <unistd.h>

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): the C library's own */
ssize_t pwrite(int file, const void *data, size_t size, off_t offset)
{
    long written = syscall(SYS_pwrite64, file, data, size, offset);
    if (written < 0 && errno == ENOSPC) {
        errno = EDQUOT;
    }
    return written;
}
