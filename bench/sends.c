/*
 * sends.c — for LD_PRELOAD: counts the program's calls of send(), in the eight bytes of the file
 * $SENDS_DIR/PID.
 */
#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

static _Atomic uint64_t *count;

__attribute__((constructor)) static void count_open(void)
{
    const char *directory = getenv("SENDS_DIR");
    char path[PATH_MAX];
    (void)snprintf(path, sizeof(path), "%s/%d", directory != NULL ? directory : ".", getpid());
    int file = open(path, O_RDWR | O_CREAT, 0600);
    count = mmap(NULL, sizeof(*count), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (count == MAP_FAILED || ftruncate(file, sizeof(*count)) != 0) {
        perror(path);
        exit(1);
    }
    (void)close(file);
}

ssize_t send(int fd, const void *buf, size_t n, int flags)
{
    *count += 1;
    return sendto(fd, buf, n, flags, NULL, 0);
}
