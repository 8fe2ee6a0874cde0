/*
 * machine_size.c — preloaded, it makes the machine seem to have $MACHINE_BYTES of memory.
 */
#include <dlfcn.h>
#include <stdlib.h>
#include <unistd.h>

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): the C library's own */
long sysconf(int name)
{
    union {
        void *address;
        long (*call)(int);
    } real = { dlsym(RTLD_NEXT, "sysconf") };
    const char *bytes = getenv("MACHINE_BYTES");
    if (name == _SC_PHYS_PAGES && bytes != NULL) {
        return strtol(bytes, NULL, 10) / real.call(_SC_PAGESIZE);
    }
    return real.call(name);
}
