/*
 * slow_reads.c — for LD_PRELOAD: each read of a file that passes the kernel's cache by takes five
 * milliseconds longer.
 */
#include <errno.h>
#include <fcntl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { READ_NS = 5000000 };

ssize_t pread(int fd, void *buf, size_t nbytes, off_t offset)
{
    struct timespec left = { .tv_nsec = READ_NS };
    while ((fcntl(fd, F_GETFL) & O_DIRECT) != 0 && nanosleep(&left, &left) != 0 && errno == EINTR) {
    }
    return syscall(SYS_pread64, fd, buf, nbytes, offset);
}
