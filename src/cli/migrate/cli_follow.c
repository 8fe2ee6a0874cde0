/*
 * cli_follow.c — a move without a gap: what changes in the source while its keys are copied, and
 * until its clients have moved, is copied again.
 *
 * The source tells which keys change (notify-keyspace-events), not how: their values are asked for
 * like all others.  So it does not matter which commands changed them, and to bring one over twice
 * does no harm.  A key that waits already is not noted again.
 *
 * Read next: cli_import_redis.c.
 */
#include "base/hash.h"
#include "base/mem.h"
#include "base/text.h"
#include "cli/migrate/cli_redis.h"

#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <unistd.h>

enum { SLOTS = 1 << 16, BATCH_KEYS = 1000, WAIT_MS = 100, FLAGS_BYTES = 32 };

struct change {
    uint32_t database;
    uint32_t size; /* of the key, which follows */
};

struct follow {
    struct cli_conn events;
    int interrupts; /* signalfd */
    bool is_over;   /* Ctrl-C */
    bool is_copied; /* all keys were there once: Ctrl-C is the end, and no mistake */
    bool has_pong;  /* see told_all */
    struct buffer waiting;
    size_t at;               /* those before it have been taken */
    uint64_t slots[SLOTS];   /* by hash: where the last such key stands in all that ever waited */
    uint64_t dropped, keys;  /* bytes of `waiting` that are gone; changes brought over */
    char flags[FLAGS_BYTES]; /* as they were; "": nothing was changed */
};

/* ── who is told of ──────────────────────────────────────────────────────────────────────────── */

static bool has_flags(struct slice flags)
{
    return flags.size > 0 && memchr(flags.data, 'E', flags.size) != NULL &&
           memchr(flags.data, 'A', flags.size) != NULL;
}

static bool flags_set(struct redis *redis, const char *flags)
{
    struct slice args[4] = { slice_from("CONFIG"), slice_from("SET"),
                             slice_from("notify-keyspace-events"), slice_from(flags) };
    return redis_ask(redis, args, 4);
}

/* The source has to tell of all changes. */
static bool notifications_begin(struct redis *redis)
{
    struct follow *follow = redis->follow;
    struct slice args[3] = { slice_from("CONFIG"), slice_from("GET"),
                             slice_from("notify-keyspace-events") };
    const struct cli_reply *reply = &redis->conn.link.parser.reply;
    if (!redis_ask(redis, args, 3)) {
        return false;
    }
    struct slice flags = reply->count == 3 ? cli_text(reply, 2) : slice_from("");
    if (has_flags(flags)) {
        return true;
    }
    char before[FLAGS_BYTES];
    (void)snprintf(before, sizeof(before), "%.*s", (int)flags.size, flags.data);
    char wanted[FLAGS_BYTES + 2];
    (void)snprintf(wanted, sizeof(wanted), "%sEA", before);
    if (!flags_set(redis, wanted)) {
        return false;
    }
    (void)snprintf(follow->flags, sizeof(follow->flags), "%s", before[0] != '\0' ? before : " ");
    return true;
}

static int interrupts_open(void)
{
    sigset_t signals;
    (void)sigemptyset(&signals);
    (void)sigaddset(&signals, SIGINT);
    (void)sigaddset(&signals, SIGTERM);
    (void)sigprocmask(SIG_BLOCK, &signals, NULL);
    return signalfd(-1, &signals, SFD_NONBLOCK | SFD_CLOEXEC);
}

bool follow_begin(struct redis *redis)
{
    struct follow *follow = mem_zalloc(sizeof(*follow));
    struct cli_conn *events = &follow->events;
    struct slice args[2] = { slice_from("PSUBSCRIBE"), slice_from("__keyevent@*__:*") };
    redis->follow = follow;
    follow->interrupts = interrupts_open();
    cli_conn_init_like(events, &redis->conn);
    if (cli_conn_open(events) < 0 || cli_conn_command(events, args, 2) < 0) {
        return cli_fail(&redis->import.error, "%s", events->error);
    }
    struct slice answer = cli_text(&events->link.parser.reply, 0);
    if (events->link.parser.reply.nodes[0].kind == CLI_ERROR) {
        return cli_fail_text(&redis->import.error, answer);
    }
    return notifications_begin(redis);
}

void follow_end(struct redis *redis)
{
    struct follow *follow = redis->follow;
    if (follow == NULL) {
        return;
    }
    if (follow->flags[0] != '\0' && redis->conn.link.fd >= 0) {
        (void)flags_set(redis, follow->flags[0] == ' ' ? "" : follow->flags);
    }
    (void)close(follow->interrupts);
    cli_conn_deinit(&follow->events);
    buffer_free(&follow->waiting);
    mem_free(follow);
}

/* ── what has changed ────────────────────────────────────────────────────────────────────────── */

static struct slice change_key(const struct follow *follow, size_t at, struct change *out)
{
    memcpy(out, follow->waiting.data + at, sizeof(*out));
    return slice_make(follow->waiting.data + at + sizeof(*out), out->size);
}

static void note(struct follow *follow, uint32_t database, struct slice key)
{
    uint64_t *slot = &follow->slots[hash_key(key, database) % SLOTS];
    struct change change = { .database = database, .size = (uint32_t)key.size };
    if (*slot > follow->dropped + follow->at) { /* it waits still */
        struct change other;
        struct slice waiting = change_key(follow, (size_t)(*slot - 1 - follow->dropped), &other);
        if (other.database == database && slice_equal(waiting, key)) {
            return;
        }
    }
    *slot = follow->dropped + follow->waiting.size + 1;
    buffer_append(&follow->waiting, &change, sizeof(change));
    buffer_append_slice(&follow->waiting, key);
}

/* "pmessage", the pattern, "__keyevent@3__:set", the key. */
static void event_take(struct redis *redis)
{
    const struct cli_reply *reply = &redis->follow->events.link.parser.reply;
    if (reply->count == 3 && slice_equal(cli_text(reply, 1), slice_from("pong"))) {
        redis->follow->has_pong = true;
    }
    if (reply->count != 5 || !slice_equal(cli_text(reply, 1), slice_from("pmessage"))) {
        return;
    }
    struct slice channel = cli_text(reply, 3);
    const char *at = memchr(channel.data, '@', channel.size);
    const char *end =
        at == NULL ? NULL : memchr(at, '_', channel.size - (size_t)(at - channel.data));
    uint64_t database = 0;
    if (end != NULL && text_to_u64(slice_make(at + 1, (size_t)(end - at) - 1), &database) &&
        import_wants(&redis->import, (uint32_t)database)) {
        note(redis->follow, (uint32_t)database, cli_text(reply, 4));
    }
}

static bool interrupts_take(struct redis *redis)
{
    struct follow *follow = redis->follow;
    struct signalfd_siginfo signal;
    if (read(follow->interrupts, &signal, sizeof(signal)) > 0) {
        follow->is_over = true;
    }
    return !follow->is_over || follow->is_copied ||
           cli_fail(&redis->import.error, "interrupted; --replace begins anew");
}

bool follow_note(struct redis *redis)
{
    struct follow *follow = redis->follow;
    if (follow == NULL) {
        return true;
    }
    int64_t size = 0;
    do {
        size = cli_conn_receive(&follow->events);
        while (size > 0 && cli_conn_next(&follow->events) == CLI_PARSE_DONE) {
            event_take(redis);
        }
    } while (size > 0 && follow->events.link.fd >= 0);
    if (follow->events.link.fd < 0) {
        return cli_fail(&redis->import.error, "%s: changes are lost; --replace begins anew",
                        follow->events.error);
    }
    return interrupts_take(redis);
}

/* ── bringing it over ────────────────────────────────────────────────────────────────────────── */

static bool write_one(struct import *import, const struct rdb_record *record)
{
    return cli_load_write(&import->load, record, /* position= */ 0) ||
           cli_fail_text(&import->error, buffer_slice(&import->load.error));
}

/* The next keys of one database.  Their values may be newer than the change that was told. */
static bool batch_run(struct redis *redis)
{
    struct follow *follow = redis->follow;
    struct change first;
    struct change change;
    uint32_t count = 0;
    (void)change_key(follow, follow->at, &first);
    redis->keys.size = 0;
    while (follow->at < follow->waiting.size && count < BATCH_KEYS) {
        struct slice key = change_key(follow, follow->at, &change);
        if (change.database != first.database) {
            break;
        }
        redis_key_add(redis, key);
        follow->at += sizeof(change) + key.size;
        count += 1;
    }
    if (follow->at == follow->waiting.size || follow->at > 1 << 20) {
        buffer_consume(&follow->waiting, follow->at);
        follow->dropped += follow->at;
        follow->at = 0;
    }
    follow->keys += count;
    if (!redis_select(redis, first.database) ||
        !redis_values_take(redis, first.database, write_one, /* is_mirror= */ true)) {
        return false;
    }
    /* A key that changes again must not overtake itself on another connection. */
    return cli_load_finish(&redis->import.load) ||
           cli_fail_text(&redis->import.error, buffer_slice(&redis->import.load.error));
}

/* Brings over what is known now; more may be noted meanwhile. */
static bool waiting_run(struct redis *redis)
{
    struct follow *follow = redis->follow;
    uint64_t end = follow->dropped + follow->waiting.size;
    while (follow->dropped + follow->at < end) {
        if (!batch_run(redis) || !follow_note(redis)) {
            return false;
        }
    }
    return true;
}

/* Waits until everything is told that the source has done up to now: its answer comes behind. */
static bool told_all(struct redis *redis)
{
    struct follow *follow = redis->follow;
    struct slice ping = slice_from("PING");
    follow->has_pong = false;
    cli_request(&follow->events.output, &ping, 1);
    while (!follow->has_pong) {
        struct pollfd fd = { .fd = follow->events.link.fd, .events = POLLIN };
        (void)cli_conn_flush(&follow->events);
        (void)poll(&fd, 1, WAIT_MS);
        if (!follow_note(redis)) {
            return false;
        }
    }
    return true;
}

bool follow_run(struct redis *redis)
{
    struct follow *follow = redis->follow;
    follow->is_copied = true;
    redis->import.load.existing = CLI_EXISTING_REPLACE;
    redis->import.load.is_mirror = true;
    if (!follow_note(redis) || !waiting_run(redis)) {
        return false;
    }
    printf("follows: all is here; stop the clients of the old server, then press Ctrl-C\n");
    (void)fflush(stdout);
    while (!follow->is_over) {
        struct pollfd fds[2] = { { .fd = follow->events.link.fd, .events = POLLIN },
                                 { .fd = follow->interrupts, .events = POLLIN } };
        (void)poll(fds, 2, WAIT_MS);
        if (!follow_note(redis) || !waiting_run(redis)) {
            return false;
        }
    }
    bool is_good = told_all(redis) && waiting_run(redis);
    printf("followed: %" PRIu64 " changes\n", follow->keys);
    return is_good;
}
