/*
 * cli_follow.c — a move without a gap: what changes in the source while its keys are copied, and
 * until its clients have moved, is copied again.
 *
 * A feed tells which keys change.  Their values are asked for like all others, round after round,
 * each key once in a round.  So it does not matter which commands changed them, and to bring one
 * over twice does no harm.  A large key rests between two copies, to spare the source.
 *
 * Read next: cli_feed.h, cli_import_redis.c.
 */
#include "base/mem.h"
#include "base/text.h"
#include "cli/migrate/cli_feed.h"

#include <inttypes.h>
#include <poll.h>
#include <signal.h>

enum {
    BATCH_KEYS = 1000,
    WAIT_MS = 100,
    TICK_MS = 250,
    RECEIVES_MAX = 256, /* of one feed, before anything else is done */
    RESTING_MAX = 256,
    REST_BYTES_MIN = 256 << 10,
    REST_BYTES_PER_MS = 1000,
    REST_MS_MAX = 60000,
};

static const int interrupts[] = { SIGINT, SIGTERM, SIGHUP };

struct follow {
    struct feed *feeds; /* owned; one for each source */
    struct pollfd *fds; /* likewise */
    bool is_copied;     /* all keys were there once: Ctrl-C is the end, and no mistake */
    uint64_t keys;      /* changes brought over */
    struct resting {
        uint64_t key, until_ms;
    } resting[RESTING_MAX];
    uint32_t resting_count;
};

/* ── Ctrl-C ──────────────────────────────────────────────────────────────────────────────────── */

static void on_interrupt(int number)
{
    (void)number;
}

/* The first one only takes its handler away, and so a second one ends the program. */
void follow_catch_interrupts(void)
{
    struct sigaction action = { .sa_handler = on_interrupt,
                                .sa_flags = (int)(SA_RESETHAND | SA_RESTART) };
    for (size_t i = 0; i < ARRAY_COUNT(interrupts); i++) {
        struct sigaction before;
        (void)sigaction(interrupts[i], NULL, &before);
        if (interrupts[i] != SIGHUP || before.sa_handler != SIG_IGN) { /* nohup */
            (void)sigaction(interrupts[i], &action, NULL);
        }
    }
}

bool follow_has_signal(int number)
{
    struct sigaction action;
    return sigaction(number, NULL, &action) == 0 && action.sa_handler == SIG_DFL;
}

static bool is_over(void)
{
    return follow_has_signal(SIGINT) || follow_has_signal(SIGTERM);
}

bool follow_is_interrupted(void)
{
    return is_over() || follow_has_signal(SIGHUP);
}

/* ── what has changed ────────────────────────────────────────────────────────────────────────── */

static void changes_add(struct changes *changes, uint32_t database, struct slice key)
{
    if (key_set_add(&changes->set, database, key)) {
        rdb_texts_add(&changes->keys[database], key);
    }
}

static void changes_free(struct changes *changes)
{
    for (uint32_t i = 0; i < DATABASES; i++) {
        buffer_free(&changes->keys[i]);
    }
    key_set_free(&changes->set);
}

void feed_note(struct feed *feed, uint32_t database, struct slice key)
{
    struct import *import = feed->source->import;
    if (!import_wants(import, database)) {
        return;
    }
    if (database < DATABASES) {
        changes_add(&feed->changed, database, key);
    } else {
        const struct rdb_record record = { .database = database, .key = key };
        cli_load_refuse(&import->load, slice_from(load_unfit(&record)), key);
    }
}

/* Behind a connection that was lost. */
static bool feed_reopen(struct feed *feed)
{
    if (!source_check(feed->source)) {
        return false;
    }
    if (feed->is_replica && feed->replica.id[0] == '\0') {
        printf("%s takes no replica: its keyspace events are followed instead\n",
               feed->source->name);
        feed->is_replica = false;
    }
    if (feed->is_replica) {
        return replica_open(feed);
    }
    feed->stale = UINT32_MAX;
    return events_open(feed);
}

static bool feed_tick(struct feed *feed)
{
    feed->ticked_ms = client_now_ms();
    if (feed->is_replica) {
        replica_tick(feed);
    }
    return feed->is_replica || events_tick(feed);
}

static bool feed_take(struct feed *feed)
{
    if (client_now_ms() - feed->ticked_ms >= TICK_MS && !feed_tick(feed)) {
        return false;
    }
    for (uint32_t i = 0; i < RECEIVES_MAX && feed->conn.link.fd >= 0; i++) {
        if (cli_conn_flush(&feed->conn) < 0 || cli_conn_receive(&feed->conn) <= 0) {
            break;
        }
        if (!feed->is_replica) {
            events_take(feed);
        } else if (!replica_take(feed) || (!feed->is_replica && !events_open(feed))) {
            return false;
        }
    }
    return feed->conn.link.fd >= 0 || feed_reopen(feed);
}

bool follow_note(struct redis *redis)
{
    for (uint32_t i = 0; i < redis->sources.count; i++) {
        if (!feed_take(&redis->follow->feeds[i])) {
            return false;
        }
    }
    return (!follow_has_signal(SIGHUP) && (redis->follow->is_copied || !is_over())) ||
           cli_fail(&redis->import.error, "interrupted");
}

static bool note_later(struct redis *redis)
{
    struct follow *follow = redis->follow;
    for (uint32_t i = 0; i < redis->sources.count; i++) {
        const struct cli_conn *conn = &follow->feeds[i].conn;
        follow->fds[i] = (struct pollfd){
            .fd = conn->link.fd,
            .events = (short)(POLLIN | (conn->output.size > 0 ? POLLOUT : 0)),
        };
    }
    (void)poll(follow->fds, redis->sources.count, WAIT_MS);
    return follow_note(redis);
}

/* Whether all that changes from now on will be told. */
static bool is_told(const struct feed *feed)
{
    return !feed->is_replica || replica_is_streaming(feed);
}

static bool feeds_await(struct redis *redis)
{
    for (uint32_t i = 0; i < redis->sources.count; i++) {
        while (!is_told(&redis->follow->feeds[i])) {
            if (!note_later(redis)) {
                return false;
            }
        }
    }
    return true;
}

/* ── life ────────────────────────────────────────────────────────────────────────────────────── */

bool follow_begin(struct redis *redis)
{
    struct follow *follow = redis->follow = mem_zalloc(sizeof(*follow));
    uint32_t count = redis->sources.count;
    follow->feeds = mem_zalloc(count * sizeof(*follow->feeds));
    follow->fds = mem_zalloc(count * sizeof(*follow->fds));
    follow_catch_interrupts();
    bool is_good = true;
    for (uint32_t i = 0; i < count; i++) {
        struct feed *feed = &follow->feeds[i];
        *feed =
            (struct feed){ .source = &redis->sources.all[i], .snapshot = -1, .is_replica = true };
        cli_conn_init_like(&feed->conn, &feed->source->conn);
        is_good = is_good && replica_open(feed);
    }
    is_good = is_good && feeds_await(redis);
    for (uint32_t i = 0; i < count; i++) {
        follow->feeds[i].stale &=
            follow->feeds[i].is_replica ? UINT32_MAX : 0; /* nothing is copied yet */
    }
    (void)fflush(stdout);
    return is_good;
}

int follow_take_snapshot(struct redis *redis)
{
    struct feed *feed = &redis->follow->feeds[redis->at];
    int fd = feed->snapshot;
    feed->snapshot = -1;
    return fd;
}

bool follow_end(struct redis *redis)
{
    struct follow *follow = redis->follow;
    bool is_good = true;
    if (follow == NULL) {
        return true;
    }
    for (uint32_t i = 0; i < redis->sources.count; i++) {
        struct feed *feed = &follow->feeds[i];
        is_good = events_close(feed) && is_good;
        replica_close(feed);
        cli_conn_deinit(&feed->conn);
        changes_free(&feed->changed);
        changes_free(&feed->streams);
    }
    for (size_t i = 0; i < ARRAY_COUNT(interrupts); i++) {
        if (signal(interrupts[i], SIG_DFL) == SIG_IGN) {
            (void)signal(interrupts[i], SIG_IGN);
        }
    }
    mem_free(follow->feeds);
    mem_free(follow->fds);
    mem_free(follow);
    redis->follow = NULL;
    return is_good;
}

/* ── bringing it over ────────────────────────────────────────────────────────────────────────── */

void follow_copied(struct redis *redis, const struct rdb_record *record)
{
    struct follow *follow = redis->follow;
    struct rdb_form form;
    if (record->database < DATABASES && load_form(record, &form) == RDB_OK &&
        value_ops_of(form.type)->has_quiet_edits) {
        changes_add(&follow->feeds[redis->at].streams, record->database, record->key);
    }
    if (follow->is_copied && record->value.size >= REST_BYTES_MIN &&
        follow->resting_count < RESTING_MAX) {
        uint64_t rest_ms = record->value.size / REST_BYTES_PER_MS;
        follow->resting[follow->resting_count++] = (struct resting){
            .key = key_set_hash(record->database, record->key),
            .until_ms = client_now_ms() + (rest_ms < REST_MS_MAX ? rest_ms : REST_MS_MAX),
        };
    }
}

static bool rests(const struct follow *follow, uint32_t database, struct slice key)
{
    uint64_t hash = follow->resting_count > 0 ? key_set_hash(database, key) : 0;
    for (uint32_t i = 0; i < follow->resting_count; i++) {
        if (follow->resting[i].key == hash) {
            return true;
        }
    }
    return false;
}

static void rests_end(struct follow *follow, uint64_t now_ms)
{
    for (uint32_t i = follow->resting_count; i-- > 0;) {
        if (follow->resting[i].until_ms <= now_ms) {
            follow->resting[i] = follow->resting[--follow->resting_count];
        }
    }
}

/* Keys of redis->at.  *is_all becomes false if one has to wait for a later round. */
static bool keys_run(struct redis *redis, uint32_t database, struct slice keys, bool *is_all)
{
    struct follow *follow = redis->follow;
    struct buffer batch = { 0 };
    bool is_good = true;
    while (is_good && keys.size > 0) {
        batch.size = 0;
        for (uint32_t count = 0; count < BATCH_KEYS && keys.size > 0; count++) {
            struct slice key = keys_next(&keys);
            if (rests(follow, database, key)) {
                feed_note(&follow->feeds[redis->at], database, key);
                *is_all = false;
            } else {
                rdb_texts_add(&batch, key);
                follow->keys += 1;
            }
        }
        is_good = redis_keys_mirror(redis, database, buffer_slice(&batch)) && follow_note(redis);
    }
    buffer_free(&batch);
    return is_good;
}

/* Brings over what redis->at has told so far; more may be noted meanwhile. */
static bool feed_run(struct redis *redis)
{
    struct feed *feed = &redis->follow->feeds[redis->at];
    for (uint32_t i = 0; feed->are_streams_stale && i < DATABASES; i++) {
        for (struct slice rest = buffer_slice(&feed->streams.keys[i]); rest.size > 0;) {
            feed_note(feed, i, keys_next(&rest));
        }
    }
    feed->are_streams_stale = false;
    struct changes changed = feed->changed;
    uint64_t offset = feed->replica.offset;
    bool is_all = feed->stale == 0;
    bool is_good = true;
    feed->changed = (struct changes){ 0 };
    for (uint32_t i = 0; is_good && i < DATABASES; i++) {
        is_good = keys_run(redis, i, buffer_slice(&changed.keys[i]), &is_all);
    }
    changes_free(&changed);
    /* A key that changes again must not overtake itself on another connection. */
    is_good = is_good && cli_load_finish(&redis->import.load);
    if (is_good && is_all && feed->stale == 0) {
        feed->replica.written = offset;
    }
    return is_good;
}

static bool round_run(struct redis *redis, bool is_last)
{
    struct follow *follow = redis->follow;
    uint32_t stale = 0;
    if (!feeds_await(redis)) {
        return false;
    }
    for (uint32_t i = 0; i < redis->sources.count; i++) {
        struct feed *feed = &follow->feeds[i];
        stale |= feed->stale | (is_last ? feed->stale_at_end : 0);
        feed->stale = 0;
        feed->are_streams_stale = is_last ? feed->stale_at_end == 0 : feed->are_streams_stale;
    }
    bool is_good = stale == 0 || redis_mirror(redis, stale);
    for (redis->at = 0; is_good && redis->at < redis->sources.count; redis->at++) {
        rests_end(follow, is_last ? UINT64_MAX : client_now_ms());
        is_good = feed_run(redis);
    }
    return is_good;
}

/* Waits until a replica was told everything that its server has done up to now. */
static bool offset_await(struct redis *redis, struct feed *feed)
{
    uint64_t end = 0;
    if (!source_check(feed->source)) {
        return false;
    }
    if (!text_to_u64(source_field(feed->source, "master_repl_offset"), &end)) {
        feed->stale = UINT32_MAX;
    }
    for (uint64_t heard_ms = client_now_ms();
         feed->stale != UINT32_MAX && feed->replica.offset < end;) {
        uint64_t before = feed->replica.offset;
        if (!note_later(redis)) {
            return false;
        }
        heard_ms = feed->replica.offset != before ? client_now_ms() : heard_ms;
        if (client_now_ms() - heard_ms > CLI_PATIENCE_MS) {
            return source_fail(
                feed->source,
                slice_from("timed out waiting for its last changes; check that it is running"));
        }
    }
    return true;
}

bool follow_run(struct redis *redis)
{
    struct follow *follow = redis->follow;
    struct import *import = &redis->import;
    follow->is_copied = true;
    import->load.is_mirror = true;
    import->progress.is_shown = false;
    bool is_good = follow_note(redis) && round_run(redis, /* is_last= */ false) &&
                   cli_catalog_write(&import->catalog, &import->load, import->options);
    if (is_good) {
        (void)import_say_left(import); /* while there is time to think again */
        printf("follows: all is here; stop the clients of the old server, then press Ctrl-C\n");
        (void)fflush(stdout);
    }
    while (is_good && !is_over()) {
        is_good = note_later(redis) && round_run(redis, /* is_last= */ false);
        if (is_good && import_is_due(import)) {
            import_save(import, 0, 0); /* with a key that is still there */
        }
    }
    for (uint32_t i = 0; is_good && i < redis->sources.count; i++) {
        is_good = !follow->feeds[i].is_replica || offset_await(redis, &follow->feeds[i]);
    }
    if (!is_good || !round_run(redis, /* is_last= */ true)) {
        return false;
    }
    printf("followed: %" PRIu64 " changes\n", follow->keys);
    return true;
}
