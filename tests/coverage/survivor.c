/*
 * survivor.c — saves the coverage counters of a server, however it ends.
 *
 * gcov writes its counters in exit(), but tests end most nodes with SIGKILL.  So the server of
 * `make coverage` keeps its counters in shared memory, and a child process writes them when the
 * server is gone.  After an orderly exit gcov has marked them as written, in the same memory.
 *
 * The counters lie among the other static variables, which become shared as well.  That suits only
 * a program that does not fork on its own.
 */
#include <fcntl.h>
#include <signal.h>
#include <stdint.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/assert.h"

/* The linker puts the variables that begin as zero between these two addresses. */
extern char edata[];
extern char end[];

void write_counters(void) __asm__("__gcov_dump");

static void share_counters(void)
{
    char *first = edata - (uintptr_t)edata % (uintptr_t)sysconf(_SC_PAGESIZE);
    size_t size = (uintptr_t)end - (uintptr_t)first;
    void *shared = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    ASSERT(shared != MAP_FAILED);
    memcpy(shared, first, size);
    shared = mremap(shared, size, size, MREMAP_MAYMOVE | MREMAP_FIXED, first);
    ASSERT(shared == first);
}

[[noreturn]] static void outlive(pid_t server)
{
    /* The runner kills a test's process group, and tests wait for the end of a server's output. */
    (void)setpgid(0, 0);
    closefrom(0);
    /* The report waits for this lock. */
    (void)flock(open("/proc/self/exe", O_RDONLY | O_CLOEXEC), LOCK_SH);

    sigset_t all;
    (void)sigfillset(&all);
    (void)sigprocmask(SIG_BLOCK, &all, NULL);
    (void)prctl(PR_SET_PDEATHSIG, SIGUSR1);
    while (getppid() == server) {
        (void)sigwaitinfo(&all, NULL);
    }
    write_counters();
    _exit(0);
}

__attribute__((constructor)) static void start_survivor(void)
{
    share_counters();
    pid_t server = getpid();
    pid_t child = fork();
    ASSERT(child >= 0);
    if (child == 0) {
        outlive(server);
    }
}
