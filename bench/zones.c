/*
 * zones.c — for LD_PRELOAD: each sync of a file, and each round trip over a TCP connection that the
 * program opens, takes a millisecond longer.  ZONES_SYNC_US and ZONES_TRIP_US name other times,
 * below a second.
 *
 * A connection is led through two threads, one for each direction, which hold its bytes back.  That
 * needs neither privileges nor netem, and is the same for every server and client.
 */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { PACKETS = 64, PACKET_BYTES = 16384 };

struct direction {
    int from, to;
    struct packet {
        int64_t due_ns;
        ssize_t size;
        char bytes[PACKET_BYTES];
    } packets[PACKETS];
};

static void demand(bool holds)
{
    if (!holds) {
        perror("zones");
        abort();
    }
}

static int64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000000 + now.tv_nsec;
}

static long delay_ns(const char *name)
{
    const char *us = getenv(name);
    return us != NULL ? strtol(us, NULL, 10) * 1000 : 1000000;
}

static int sync_slowly(long call, int file)
{
    struct timespec left = { .tv_nsec = delay_ns("ZONES_SYNC_US") };
    while (nanosleep(&left, &left) != 0 && errno == EINTR) {
    }
    return (int)syscall(call, file);
}

int fsync(int fd)
{
    return sync_slowly(SYS_fsync, fd);
}

int fdatasync(int fildes)
{
    return sync_slowly(SYS_fdatasync, fildes);
}

static void *carry(void *argument)
{
    struct direction *way = argument;
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, NULL);
    prctl(PR_SET_TIMERSLACK, 1);
    long one_way_ns = delay_ns("ZONES_TRIP_US") / 2;
    bool is_open = true;
    for (uint64_t head = 0, tail = 0; is_open || head < tail;) {
        const struct packet *oldest = &way->packets[head % PACKETS];
        struct timespec wait = { .tv_nsec = oldest->due_ns - now_ns() };
        struct pollfd input = { is_open && tail - head < PACKETS ? way->from : -1, POLLIN, 0 };
        if (head < tail && wait.tv_nsec <= 0) {
            is_open &= send(way->to, oldest->bytes, (size_t)oldest->size, 0) == oldest->size;
            head++;
        } else if (ppoll(&input, 1, head < tail ? &wait : NULL, NULL) > 0) {
            struct packet *packet = &way->packets[tail % PACKETS];
            packet->due_ns = now_ns() + one_way_ns;
            packet->size = recv(way->from, packet->bytes, PACKET_BYTES, 0);
            is_open = packet->size > 0;
            tail += is_open;
        }
    }
    shutdown(way->to, SHUT_WR);
    close(way->from);
    close(way->to);
    free(way);
    return NULL;
}

static void carry_begin(int from, int to)
{
    struct direction *way = calloc(1, sizeof(*way));
    demand(way != NULL && setsockopt(to, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int)) == 0);
    way->from = from;
    way->to = to;
    pthread_t thread = 0;
    demand(pthread_create(&thread, NULL, carry, way) == 0 && pthread_detach(thread) == 0);
}

/* Its own name in C, since the C libraries declare `connect` with different types. */
int connect_slowly(int own, const struct sockaddr *address, socklen_t size) __asm__("connect");

int connect_slowly(int own, const struct sockaddr *address, socklen_t size)
{
    int type = 0;
    getsockopt(own, SOL_SOCKET, SO_TYPE, &type, &(socklen_t){ sizeof(type) });
    if (address->sa_family != AF_INET || type != SOCK_STREAM) {
        return (int)syscall(SYS_connect, own, address, size);
    }
    int far = socket(AF_INET, SOCK_STREAM, 0);
    if (syscall(SYS_connect, far, address, size) != 0) {
        close(far);
        return -1;
    }
    struct sockaddr_in door = { .sin_family = AF_INET, .sin_addr = { htonl(INADDR_LOOPBACK) } };
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    demand(listener >= 0 && bind(listener, (struct sockaddr *)&door, sizeof(door)) == 0 &&
           listen(listener, 1) == 0 &&
           getsockname(listener, (struct sockaddr *)&door, &(socklen_t){ sizeof(door) }) == 0);
    demand(syscall(SYS_connect, own, &door, sizeof(door)) == 0 || errno == EINPROGRESS);
    int near = accept(listener, NULL, NULL);
    demand(near >= 0 && far >= 0);
    close(listener);
    carry_begin(dup(near), dup(far));
    carry_begin(far, near);
    return 0;
}
