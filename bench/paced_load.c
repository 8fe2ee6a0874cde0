/*
 * paced_load.c — the latency of SETs or GETs that arrive at a fixed rate, whatever the server does.
 *
 *     paced_load PORT CONNECTIONS RATE MILLISECONDS KEYS VALUE_BYTES set|get
 *
 * Prints the median and the 99th percentile in microseconds.  A request counts from when it was
 * due, and is sent then also if earlier ones are unanswered: so a pause of the server shows in all
 * that it has delayed.  RATE 0: each request is sent when the one before it is answered.  The keys
 * are those of redis-benchmark.  A GET has to find a value of that size, and any unexpected reply
 * ends the program with status 1.
 */
#include "base/buffer.h"
#include "base/mem.h"
#include "base/prng.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>

enum { CONNECTIONS_MAX = 256, REQUESTS_MAX = 1 << 24, PATIENCE_S = 30 };

static const uint64_t NS_PER_S = 1000000000;

/* Request i goes over connection i % connections. */
struct load {
    uint64_t connections, rate, keys, value_bytes;
    int descriptors[CONNECTIONS_MAX];
    uint64_t heard[CONNECTIONS_MAX]; /* bytes */
    uint64_t *times_ns;              /* of each request: when it was due, then how long it took */
    uint64_t sent, answered;
    struct prng prng;
    bool is_get;
    struct buffer request;
    /* Every reply has to look like this, where a 0 stands for any byte. */
    struct buffer reply;
};

static void demand(bool holds, const char *what)
{
    if (!holds) {
        (void)fprintf(stderr, "paced_load: %s\n", what);
        exit(1);
    }
}

static uint64_t now_ns(void)
{
    struct timespec now = { 0 };
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * NS_PER_S + (uint64_t)now.tv_nsec;
}

static int dial(uint16_t port)
{
    struct sockaddr_in to = { .sin_family = AF_INET,
                              .sin_port = htons(port),
                              .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    int descriptor = socket(AF_INET, SOCK_STREAM, 0);
    demand(descriptor >= 0 && connect(descriptor, (struct sockaddr *)&to, sizeof(to)) == 0,
           "cannot connect");
    (void)setsockopt(descriptor, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int));
    return descriptor;
}

static void append_value(struct buffer *out, uint64_t bytes)
{
    buffer_printf(out, "$%" PRIu64 "\r\n%0*d\r\n", bytes, (int)bytes, 0);
}

static void send_one(struct load *load, uint64_t due_ns)
{
    load->request.size = 0;
    buffer_printf(&load->request, "%s\r\n$16\r\nkey:%012" PRIu64 "\r\n",
                  load->is_get ? "*2\r\n$3\r\nGET" : "*3\r\n$3\r\nSET",
                  prng_below(&load->prng, load->keys));
    if (!load->is_get) {
        append_value(&load->request, load->value_bytes);
    }
    ssize_t sent = send(load->descriptors[load->sent % load->connections], load->request.data,
                        load->request.size, MSG_NOSIGNAL);
    demand(sent == (ssize_t)load->request.size, "cannot send");
    load->times_ns[load->sent++] = due_ns;
}

static void receive(struct load *load, uint32_t connection)
{
    char bytes[4096];
    ssize_t size = recv(load->descriptors[connection], bytes, sizeof(bytes), 0);
    uint64_t heard_ns = now_ns();
    demand(size > 0, "the server has closed a connection");
    for (ssize_t i = 0; i < size; i++) {
        uint64_t at = load->heard[connection]++;
        uint64_t number = at / load->reply.size, offset = at % load->reply.size;
        demand(bytes[i] == load->reply.data[offset] || load->reply.data[offset] == '0',
               "a reply is not the expected one");
        if (offset == load->reply.size - 1) {
            uint64_t *time_ns = &load->times_ns[number * load->connections + connection];
            *time_ns = heard_ns - *time_ns;
            load->answered++;
        }
    }
}

/* It never sleeps: waking would be most of what is measured. */
static void run(struct load *load, int loop, uint64_t duration_ns)
{
    uint64_t begun_ns = now_ns();
    for (bool sends = true; sends || load->answered < load->sent;) {
        uint64_t passed_ns = now_ns() - begun_ns;
        uint64_t due_ns = load->rate > 0 ? load->sent * NS_PER_S / load->rate : passed_ns;
        demand(passed_ns < duration_ns + PATIENCE_S * NS_PER_S, "replies are missing");
        sends = due_ns < duration_ns && load->sent < REQUESTS_MAX;
        if (sends && due_ns <= passed_ns && (load->rate > 0 || load->answered == load->sent)) {
            send_one(load, begun_ns + due_ns);
        }
        struct epoll_event events[CONNECTIONS_MAX];
        for (int i = epoll_wait(loop, events, CONNECTIONS_MAX, 0); i-- > 0;) {
            receive(load, events[i].data.u32);
        }
    }
}

static int compare(const void *one, const void *other)
{
    uint64_t a = *(const uint64_t *)one, b = *(const uint64_t *)other;
    return (a > b) - (a < b);
}

int main(int argc, char **argv)
{
    static struct load load;
    uint64_t numbers[6] = { 0 };
    demand(argc == 8,
           "usage: paced_load PORT CONNECTIONS RATE MILLISECONDS KEYS VALUE_BYTES set|get");
    for (int i = 0; i < 6; i++) {
        numbers[i] = strtoull(argv[i + 1], NULL, 10);
        demand(numbers[i] > 0 || i == 2, "only the rate may be 0");
    }
    load.connections = numbers[1];
    load.rate = numbers[2];
    load.keys = numbers[4];
    load.value_bytes = numbers[5];
    load.is_get = strcmp(argv[7], "get") == 0;
    if (load.is_get) {
        append_value(&load.reply, load.value_bytes);
    } else {
        buffer_printf(&load.reply, "+OK\r\n");
    }
    demand(load.connections <= CONNECTIONS_MAX, "at most 256 connections");
    load.times_ns = mem_alloc(REQUESTS_MAX * sizeof(*load.times_ns));
    prng_init(&load.prng, now_ns());
    int loop = epoll_create1(0);
    for (uint32_t i = 0; i < load.connections; i++) {
        struct epoll_event event = { .events = EPOLLIN, .data.u32 = i };
        load.descriptors[i] = dial((uint16_t)numbers[0]);
        demand(epoll_ctl(loop, EPOLL_CTL_ADD, load.descriptors[i], &event) == 0, "no epoll");
    }
    run(&load, loop, numbers[3] * (NS_PER_S / 1000));
    qsort(load.times_ns, load.sent, sizeof(*load.times_ns), compare);
    uint64_t median_ns = load.times_ns[load.sent / 2],
             slow_ns = load.times_ns[load.sent * 99 / 100];
    printf("%.1f %.1f\n", (double)median_ns / 1000, (double)slow_ns / 1000);
    return 0;
}
