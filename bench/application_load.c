/*
 * application_load.c — what 50 users of an application send, each over a connection of its own.
 *
 *     application_load PORT APPLICATION OPERATIONS RATE
 *
 * An operation is what the application does for one of its own requests, in one round trip or
 * several.  Prints the seconds that all have taken, and then each one's microseconds.  They count
 * from when it was due, also if no user was free then.  RATE 0: each user goes on at once.  Any
 * error ends the program with status 1.
 */
#include "base/compiler.h"
#include "base/mem.h"
#include "base/prng.h"

#include <hiredis/hiredis.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>

enum { USERS = 50, WORKERS = 10, KEYS = 100000, PATIENCE_S = 30, SHA_BYTES = 41 };

static const char value[] = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

struct user {
    redisContext *redis;
    unsigned operation, round, key;
    unsigned awaited; /* replies of this round */
};

struct load {
    const struct application *application;
    struct user users[USERS + WORKERS];
    struct user *idle[USERS];
    unsigned idle_count, begun, ended;
    double *seconds; /* of each operation: when it was due, then how long it took */
    unsigned run;    /* names the queue, at which no worker of an earlier run waits */
    char sha[SHA_BYTES];
    struct prng prng;
};

struct application {
    const char *name;
    /* Sends the next round, or nothing.  is_null: so was the last reply of the one before. */
    void (*send_round)(struct load *load, struct user *user, bool is_null);
    const char *script;
    bool has_workers; /* an operation ends when one of them has its job */
};

static void demand(bool holds, const char *what)
{
    if (!holds) {
        (void)fprintf(stderr, "application_load: %s\n", what);
        exit(1);
    }
}

static double now_s(void)
{
    struct timespec now = { 0 };
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void say(struct user *user, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    int status = redisvAppendCommand(user->redis, format, arguments);
    va_end(arguments);
    demand(status == REDIS_OK, format);
    user->awaited++;
}

static void flush(const struct user *user)
{
    for (int is_done = 0; !is_done;) {
        demand(redisBufferWrite(user->redis, &is_done) == REDIS_OK, "cannot send");
    }
}

/* ── the applications ────────────────────────────────────────────────────────────────────────── */

/* Key k is read about 1/k as often as the first. */
static void cache(struct load *load, struct user *user, bool is_null)
{
    if (user->round == 0) {
        user->key = (unsigned)pow(KEYS, (double)prng_next(&load->prng) / (double)UINT64_MAX);
        say(user, "GET page:%u", user->key);
    } else if (user->round == 1 && is_null) {
        say(user, "SET page:%u %s EX 5", user->key, value);
    }
}

static void sessions(struct load *load, struct user *user, bool is_null)
{
    (void)load;
    (void)is_null;
    if (user->round == 0) {
        say(user, "HGETALL session:%u", user->key);
    } else if (user->round == 1) {
        say(user, "HSET session:%u seen %u cart %s", user->key, user->operation, value);
        say(user, "EXPIRE session:%u 1800", user->key);
    }
}

static void limiter(struct load *load, struct user *user, bool is_null)
{
    (void)is_null;
    if (user->round == 0) {
        say(user, "EVALSHA %s 1 rate:%u 60000", load->sha, user->key);
    }
}

static void lock(struct load *load, struct user *user, bool is_null)
{
    if (user->round == 0) {
        say(user, "SET lock:%u %u NX PX 30000", user->key, user->operation);
    } else if (user->round == 1 && !is_null) {
        say(user, "EVALSHA %s 1 lock:%u %u", load->sha, user->key, user->operation);
    }
}

static void multi(struct load *load, struct user *user, bool is_null)
{
    (void)is_null;
    if (user->round == 0) {
        say(user, "MULTI");
        say(user, "DECRBY account:%u 5", user->key);
        say(user, "INCRBY account:%u 5", (unsigned)prng_below(&load->prng, KEYS));
        say(user, "SET receipt:%u %s", user->key, value);
        say(user, "EXEC");
    }
}

static void queue(struct load *load, struct user *user, bool is_null)
{
    (void)is_null;
    if (user->round == 0) {
        say(user, "LPUSH jobs:%u %u:%s", load->run, user->operation, value);
    }
}

static const struct application applications[] = {
    { .name = "cache", .send_round = cache },
    { .name = "sessions", .send_round = sessions },
    { .name = "limiter",
      .send_round = limiter,
      .script = "local n = redis.call('INCR', KEYS[1]) "
                "if n == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end return n" },
    { .name = "lock",
      .send_round = lock,
      .script = "return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('DEL', KEYS[1])" },
    { .name = "multi", .send_round = multi },
    { .name = "queue", .send_round = queue, .has_workers = true },
};

/* ── the loop ────────────────────────────────────────────────────────────────────────────────── */

static void end(struct load *load, unsigned long operation)
{
    demand(operation < load->begun, "a job that nobody has pushed");
    load->seconds[operation] = now_s() - load->seconds[operation];
    load->ended++;
}

static void go_on(struct load *load, struct user *user, bool is_null)
{
    if (user >= load->users + USERS) {
        say(user, "BRPOP jobs:%u 0", load->run);
    } else {
        load->application->send_round(load, user, is_null);
    }
    user->round++;
    flush(user);
    if (user->awaited == 0) {
        load->idle[load->idle_count++] = user;
        if (!load->application->has_workers) {
            end(load, user->operation);
        }
    }
}

static void receive(struct load *load, struct user *user)
{
    demand(redisBufferRead(user->redis) == REDIS_OK, "the server has closed a connection");
    for (void *got; redisGetReplyFromReader(user->redis, &got) == REDIS_OK && got != NULL;) {
        const redisReply *reply = got;
        demand(reply->type != REDIS_REPLY_ERROR, reply->str);
        if (user >= load->users + USERS) {
            demand(reply->elements == 2, "BRPOP has brought no job");
            end(load, strtoul(reply->element[1]->str, NULL, 10));
        }
        if (--user->awaited == 0) {
            go_on(load, user, reply->type == REDIS_REPLY_NIL);
        }
        freeReplyObject(got);
    }
}

/* At a fixed rate it never sleeps: waking would be most of what is measured. */
static double run(struct load *load, int loop, unsigned operations, double rate)
{
    double begun_s = now_s();
    for (double heard_s = begun_s; load->ended < operations;) {
        while (load->begun < operations && load->idle_count > 0) {
            double due_s = rate > 0 ? begun_s + load->begun / rate : now_s();
            if (due_s > now_s()) {
                break;
            }
            struct user *user = load->idle[--load->idle_count];
            load->seconds[load->begun] = due_s;
            *user = (struct user){ .redis = user->redis,
                                   .operation = load->begun++,
                                   .key = (unsigned)prng_below(&load->prng, KEYS) };
            go_on(load, user, /* is_null= */ false);
        }
        struct epoll_event events[USERS];
        for (int i = epoll_wait(loop, events, USERS, rate > 0 ? 0 : 1000); i-- > 0;) {
            receive(load, events[i].data.ptr);
            heard_s = now_s();
        }
        demand(now_s() < heard_s + (double)PATIENCE_S, "replies are missing");
    }
    return now_s() - begun_s;
}

static void connect_all(struct load *load, int loop, int port)
{
    for (unsigned i = 0; i < (load->application->has_workers ? USERS + WORKERS : USERS); i++) {
        struct user *user = &load->users[i];
        struct epoll_event event = { .events = EPOLLIN, .data.ptr = user };
        user->redis = redisConnect("127.0.0.1", port);
        demand(user->redis != NULL && user->redis->err == 0, "cannot connect");
        demand(epoll_ctl(loop, EPOLL_CTL_ADD, user->redis->fd, &event) == 0, "no epoll");
        if (i < USERS) {
            load->idle[load->idle_count++] = user;
        } else {
            go_on(load, user, /* is_null= */ false);
        }
    }
    if (load->application->script != NULL) {
        redisReply *reply =
            redisCommand(load->users[0].redis, "SCRIPT LOAD %s", load->application->script);
        demand(reply != NULL && reply->type == REDIS_REPLY_STRING, "the script is refused");
        (void)snprintf(load->sha, sizeof(load->sha), "%s", reply->str);
        freeReplyObject(reply);
    }
}

int main(int argc, char **argv)
{
    static struct load load;
    demand(argc == 5, "usage: application_load PORT APPLICATION OPERATIONS RATE");
    for (size_t i = 0; i < ARRAY_COUNT(applications); i++) {
        if (strcmp(argv[2], applications[i].name) == 0) {
            load.application = &applications[i];
        }
    }
    unsigned operations = (unsigned)strtoul(argv[3], NULL, 10);
    demand(load.application != NULL && operations > 0, "no such application, or no operations");
    load.seconds = mem_zalloc(operations * sizeof(double));
    prng_init(&load.prng, (uint64_t)(now_s() * 1e6));
    load.run = (unsigned)prng_next(&load.prng);
    int loop = epoll_create1(0);
    connect_all(&load, loop, (int)strtol(argv[1], NULL, 10));
    printf("%f\n", run(&load, loop, operations, strtod(argv[4], NULL)));
    for (unsigned i = 0; i < operations; i++) {
        printf("%.0f\n", load.seconds[i] * 1e6);
    }
    return 0;
}
