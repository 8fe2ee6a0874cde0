/*
 * io_dns.c — see io_dns.h.  The resolver has a small cache, and starts one thread per lookup.
 *
 * The cache is reference-counted: its owner and each lookup thread hold one reference.
 */
#include "io/linux/io_dns.h"

#include "base/assert.h"
#include "base/limits.h"
#include "base/mem.h"
#include "io/linux/io_spawn_thread.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <pthread.h>
#include <string.h>
#include <time.h>

enum {
    /* DNS allows no host name longer than this. */
    NAME_BYTES_MAX = 256,
    /* At most this many addresses are kept for one host name. */
    ADDRESSES_MAX = 8,
};

/* A DNS answer is cached for this long before the name is looked up again. */
static const uint64_t FRESH_NS = 1000000000;
/* If a repeated DNS lookup takes longer than this, the previous answer is used. */
static const uint64_t LOOKUP_TIMEOUT_NS = 300000000;

struct name {
    /* The cached host name, or "" if this cache slot is free. */
    char host[NAME_BYTES_MAX];
    /* True while a thread is looking the host name up. */
    bool is_asked;
    /* True for a name of this machine (io_names_own), which is never evicted from the cache. */
    bool is_own;
    /* The times at which the name's last lookup began, the lookup ended, and the name was last
     * used.  0 means never. */
    uint64_t asked_ns, answered_ns, used_ns;
    /* The number of addresses in `found`, from the last successful lookup. */
    uint32_t count;
    uint32_t turn;
    struct io_address found[ADDRESSES_MAX];
};

struct io_names {
    pthread_mutex_t mutex;
    uint32_t references;
    struct name items[IO_NAMES_MAX];
};

/* The argument that is passed to a DNS lookup thread. */
struct question {
    struct io_names *names;
    char host[NAME_BYTES_MAX];
};

static uint64_t now_ns(void)
{
    struct timespec now = { 0 };
    (void)clock_gettime(CLOCK_BOOTTIME, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

struct io_names *io_names_new(void)
{
    struct io_names *names = mem_zalloc(sizeof(*names));
    int failed = pthread_mutex_init(&names->mutex, NULL);
    ASSERT(failed == 0);
    names->references = 1;
    return names;
}

/* Drops one reference to the resolver and unlocks its mutex, which the caller holds.  The last
 * reference frees it. */
static void reference_drop(struct io_names *names)
{
    bool is_last = --names->references == 0;
    (void)pthread_mutex_unlock(&names->mutex);
    if (is_last) {
        (void)pthread_mutex_destroy(&names->mutex);
        mem_free(names);
    }
}

void io_names_free(struct io_names *names)
{
    (void)pthread_mutex_lock(&names->mutex);
    reference_drop(names);
}

/* ── looking up ──────────────────────────────────────────────────────────────────────────────── */

/* Resolves `host` with a blocking getaddrinfo call, and returns the number of addresses stored in
 * `found`. */
static uint32_t look_up(const char *host, struct io_address found[ADDRESSES_MAX])
{
    struct addrinfo hints = { .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM };
    struct addrinfo *list = NULL;
    uint32_t count = 0;
    if (getaddrinfo(host, NULL, &hints, &list) != 0) {
        return 0;
    }
    for (const struct addrinfo *at = list; at != NULL && count < ADDRESSES_MAX; at = at->ai_next) {
        if (at->ai_family == AF_INET || at->ai_family == AF_INET6) {
            memcpy(&found[count].storage, at->ai_addr, at->ai_addrlen);
            found[count++].size = at->ai_addrlen;
        }
    }
    freeaddrinfo(list);
    return count;
}

static struct name *name_find(struct io_names *names, const char *host)
{
    for (uint32_t i = 0; i < IO_NAMES_MAX; i++) {
        if (strcmp(names->items[i].host, host) == 0) {
            return &names->items[i];
        }
    }
    return NULL;
}

/* Stores the result of a DNS lookup.  A failed lookup keeps the last good addresses, since the
 * failure may be temporary. */
static void answer_take(struct name *name, const struct io_address *found, uint32_t count)
{
    name->is_asked = false;
    name->answered_ns = now_ns();
    if (count > 0) {
        memcpy(name->found, found, count * sizeof(*found));
        name->count = count;
    }
}

static void *lookup_main(void *argument)
{
    struct question *question = argument;
    struct io_address found[ADDRESSES_MAX] = { 0 };
    uint32_t count = look_up(question->host, found);
    struct io_names *names = question->names;
    (void)pthread_mutex_lock(&names->mutex);
    struct name *name = name_find(names, question->host);
    if (name != NULL) {
        answer_take(name, found, count);
    }
    mem_free(question);
    reference_drop(names);
    return NULL;
}

/* Starts a thread that looks the name up.  If no thread can be created, the lookup blocks the
 * caller instead. */
static void lookup_start(struct io_names *names, struct name *name)
{
    pthread_t thread;
    struct question *question = mem_zalloc(sizeof(*question));
    question->names = names;
    memcpy(question->host, name->host, sizeof(question->host));
    name->is_asked = true;
    name->asked_ns = now_ns();
    names->references += 1;
    int failed = io_spawn(&thread, lookup_main, question);
    if (failed == 0) {
        (void)pthread_detach(thread);
        return;
    }
    struct io_address found[ADDRESSES_MAX] = { 0 };
    answer_take(name, found, look_up(name->host, found));
    names->references -= 1;
    mem_free(question);
}

/* ── asking ──────────────────────────────────────────────────────────────────────────────────── */

/* Returns the cache slot for `host`, evicting the least recently used name if necessary.  Returns
 * NULL if no slot can be evicted. */
static struct name *name_take(struct io_names *names, const char *host)
{
    struct name *name = name_find(names, host);
    if (name != NULL) {
        return name;
    }
    for (uint32_t i = 0; i < IO_NAMES_MAX; i++) {
        /* A free slot has used_ns == 0, so it is chosen first. */
        struct name *other = &names->items[i];
        bool may_go = !other->is_asked && !other->is_own;
        name = may_go && (name == NULL || other->used_ns < name->used_ns) ? other : name;
    }
    if (name != NULL) {
        *name = (struct name){ .count = 0 };
        memcpy(name->host, host, strlen(host) + 1);
    }
    return name;
}

static int address_pick(struct name *name, uint16_t port, struct io_address *out)
{
    *out = name->found[name->turn++ % name->count];
    if (out->storage.ss_family == AF_INET6) {
        ((struct sockaddr_in6 *)&out->storage)->sin6_port = htons(port);
    } else {
        ((struct sockaddr_in *)&out->storage)->sin_port = htons(port);
    }
    return 0;
}

static int find_locked(struct io_names *names, const char *host, uint16_t port,
                       struct io_address *out)
{
    struct name *name = name_take(names, host);
    if (name == NULL) {
        return -EAGAIN;
    }
    name->used_ns = now_ns();
    bool is_fresh = name->answered_ns != 0 && name->used_ns - name->answered_ns < FRESH_NS;
    if (!is_fresh && !name->is_asked) {
        lookup_start(names, name);
        is_fresh = !name->is_asked;
    }
    bool is_late = name->is_asked && name->used_ns - name->asked_ns >= LOOKUP_TIMEOUT_NS;
    if (name->count > 0 && ((is_fresh && !name->is_asked) || is_late)) {
        return address_pick(name, port, out);
    }
    return is_fresh && !name->is_asked ? -ENXIO : -EAGAIN;
}

int io_names_find(struct io_names *names, const char *host, uint16_t port,
                  struct io_address *out_address)
{
    if (host[0] == '\0' || strlen(host) >= NAME_BYTES_MAX) {
        return -EINVAL;
    }
    (void)pthread_mutex_lock(&names->mutex);
    int status = find_locked(names, host, port, out_address);
    (void)pthread_mutex_unlock(&names->mutex);
    return status;
}

int io_names_own(struct io_names *names, const char *host, uint16_t port,
                 struct io_address *out_address)
{
    if (host[0] == '\0' || strlen(host) >= NAME_BYTES_MAX) {
        return -EINVAL;
    }
    (void)pthread_mutex_lock(&names->mutex);
    struct name *name = name_take(names, host);
    if (name != NULL && !name->is_own) {
        struct io_address found[ADDRESSES_MAX] = { 0 };
        answer_take(name, found, look_up(host, found));
        name->is_own = name->count > 0;
    }
    int status = -ENXIO;
    if (name != NULL && name->count > 0) {
        name->turn = 0;
        status = address_pick(name, port, out_address);
    }
    (void)pthread_mutex_unlock(&names->mutex);
    return status;
}
