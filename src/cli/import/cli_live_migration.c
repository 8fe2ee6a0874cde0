/*
 * cli_live_migration.c — `import --follow`, a live migration: keys that change in the source during
 * the first copy, and until its clients have switched over, are copied again.
 *
 * A feed reports which keys change.  Their values are fetched like all others, in rounds, and each
 * key at most once per round.  So it does not matter which commands changed them, and copying a key
 * twice does no harm.  A large key is not copied again for a while, to spare the source.  The
 * comparison keeps up between the rounds, so that little is left to do while the clients are
 * paused.
 *
 * Read next: cli_source_changes.h, cli_source_target_comparison.h, cli_import_redis.c.
 */
#include "base/mem.h"
#include "base/text.h"
#include "cli/import/cli_source_changes.h"
#include "cli/import/cli_source_target_comparison.h"
#include "storage/values/stream.h"

#include <inttypes.h>
#include <poll.h>
#include <signal.h>

enum {
    BATCH_KEYS = 1000,
    WAIT_MS = 100,
    TICK_MS = 250,
    /* The maximum number of reads from one feed before other work gets a turn. */
    RECEIVES_MAX = 256,
    /* Catching up ends after this many consecutive rounds of copying that barely reduce the number
     * of changed keys still to be processed. */
    CATCH_UP_TRIES = 5,
    RESTING_MAX = 256,
    REST_BYTES_MIN = 256 << 10,
    REST_BYTES_PER_MS = 1000,
    REST_MS_MAX = 60000,
    /* A stream larger than this is not parsed, and is assumed to have consumer groups. */
    LOOK_BYTES_MAX = 64 << 10,
};

static const int interrupts[] = { SIGINT, SIGTERM, SIGHUP };

struct follow {
    /* One change feed for each source server, in an array owned by this struct. */
    struct feed *feeds;
    /* One pollfd for each source server's feed, in an array owned by this struct. */
    struct pollfd *fds;
    /* The initial copy of all keys is complete. */
    bool is_copied;
    /* The import has caught up at least once, so Ctrl-C now finishes it instead of aborting it. */
    bool was_ready;
    /* The import has told the user that it has caught up, and that is still true. */
    bool is_ready;
    /* The number of changed keys that have been copied again. */
    uint64_t keys;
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

/* The first signal only resets its handler (SA_RESETHAND), which follow_has_signal detects.  A
 * second signal then ends the program. */
void follow_catch_interrupts(void)
{
    struct sigaction action = { .sa_handler = on_interrupt,
                                .sa_flags = (int)(SA_RESETHAND | SA_RESTART) };
    for (size_t i = 0; i < ARRAY_COUNT(interrupts); i++) {
        struct sigaction before;
        (void)sigaction(interrupts[i], NULL, &before);
        if (interrupts[i] != SIGHUP || before.sa_handler != SIG_IGN) {
            /* Leave SIGHUP ignored if the program runs under nohup. */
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

/* ── collecting changed keys ─────────────────────────────────────────────────────────────────── */

void feed_distrust(struct feed *feed, const char *why)
{
    if (!feed->is_stale_at_end) {
        printf("%s: %s, so all keys are %s, which makes the pause longer\n", feed->source->name,
               why, feed->is_ended ? "compared again" : "copied once more after Ctrl-C");
        (void)fflush(stdout);
        if (feed->is_ended) {
            database_set_fill(&feed->stale);
        }
    }
    feed->is_stale_at_end = true;
}

void feed_note(struct feed *feed, uint32_t database, struct slice key)
{
    struct import *import = feed->source->import;
    if (!import_wants(import, database)) {
        return;
    }
    if (database < DATABASES_MAX) {
        key_lists_add(&feed->changed, database, key);
    } else {
        const struct rdb_record record = { .database = database, .key = key };
        cli_load_refuse(&import->load, slice_from(load_unfit(&record)), key);
    }
}

bool follow_has_noted(const struct redis *redis, uint32_t database, struct slice key)
{
    const struct key_lists *changed = &redis->follow->feeds[redis->at].changed;
    return database < changed->count && key_set_has(&changed->at[database].set, 0, key);
}

static void streams_note(struct feed *feed)
{
    for (uint32_t i = 0; feed->are_streams_stale && i < feed->streams.count; i++) {
        for (struct slice rest = buffer_slice(&feed->streams.at[i].keys); rest.size > 0;) {
            feed_note(feed, i, keys_next(&rest));
        }
    }
    feed->are_streams_stale = false;
}

/* Reopens a source's change feed after its connection was lost. */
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
    database_set_fill(&feed->stale);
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
    comparison_listen(redis->comparison);
    return (!follow_has_signal(SIGHUP) && (redis->follow->was_ready || !is_over())) ||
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

/* Returns true if this source server will report every changed key from now on. */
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

/* ── creating and freeing ────────────────────────────────────────────────────────────────────── */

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
        /* No key has been copied yet, so a feed of keyspace events has no stale databases. */
        if (!follow->feeds[i].is_replica) {
            database_set_clear(&follow->feeds[i].stale);
        }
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
        key_lists_free(&feed->changed);
        key_lists_free(&feed->streams);
    }
    for (size_t i = 0; i < ARRAY_COUNT(interrupts); i++) {
        if (signal(interrupts[i], SIG_DFL) == SIG_IGN) {
            (void)signal(interrupts[i], SIG_IGN);
        }
    }
    comparison_free(redis->comparison);
    redis->comparison = NULL;
    mem_free(follow->feeds);
    mem_free(follow->fds);
    mem_free(follow);
    redis->follow = NULL;
    return is_good;
}

/* ── copying the changes ─────────────────────────────────────────────────────────────────────── */

static bool may_have_groups(const struct rdb_record *record)
{
    struct rdb_reader reader = { .rest = record->value, .bytes_left = UINT64_MAX };
    struct rdb_form form;
    struct rdb_loaded loaded;
    struct stream_names groups = { .left = 1 };
    if (load_form(record, &form) != RDB_OK || !value_ops_of(form.type)->has_quiet_edits) {
        return false;
    }
    if (record->value.size <= LOOK_BYTES_MAX) {
        if (rdb_load(&loaded, &reader, form) == RDB_OK && loaded.items.large != NULL) {
            stream_groups(loaded.items.large, &groups);
        }
        rdb_unload(&loaded);
    }
    return groups.left > 0;
}

void follow_copied(struct redis *redis, const struct rdb_record *record)
{
    struct follow *follow = redis->follow;
    if (record->database < DATABASES_MAX && may_have_groups(record)) {
        key_lists_add(&follow->feeds[redis->at].streams, record->database, record->key);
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

/* Copies the given changed keys from the current source server (redis->at) again.  Sets *is_all to
 * false if copying a large key is postponed. */
static bool keys_run(struct redis *redis, uint32_t database, struct slice keys, bool *is_all)
{
    struct follow *follow = redis->follow;
    struct buffer batch = { 0 };
    bool is_good = true;
    while (is_good && keys.size > 0) {
        batch.size = 0;
        for (uint32_t count = 0; count < BATCH_KEYS && keys.size > 0; count++) {
            struct slice key = keys_next(&keys);
            comparison_mark_changed(redis->comparison, database, key);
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

/* Copies the keys that source redis->at has reported as changed so far.  More changes may be
 * reported meanwhile. */
static bool feed_run(struct redis *redis)
{
    struct feed *feed = &redis->follow->feeds[redis->at];
    streams_note(feed);
    struct key_lists changed = feed->changed;
    uint64_t offset = feed->replica.offset;
    bool is_all = database_set_is_empty(&feed->stale);
    bool is_good = true;
    feed->changed = (struct key_lists){ 0 };
    for (uint32_t i = 0; is_good && i < changed.count; i++) {
        is_good = keys_run(redis, i, buffer_slice(&changed.at[i].keys), &is_all);
    }
    key_lists_free(&changed);
    /* Wait for all writes, so that a newer value of a key cannot overtake an older value on another
     * connection. */
    is_good = is_good && cli_load_finish(&redis->import.load);
    if (is_good && is_all && database_set_is_empty(&feed->stale)) {
        feed->replica.written = offset;
    }
    return is_good;
}

/* Withdraws the announcement that the import has caught up.  It is called before whole databases
 * are read again, which is a bad time to stop the clients. */
static void ready_take_back(struct follow *follow)
{
    if (follow->is_ready && !is_over()) {
        printf("follows: whole databases are read again; let the clients run\n");
        (void)fflush(stdout);
    }
    follow->is_ready = false;
}

static bool wants_any(const struct redis *redis, const struct database_set *databases)
{
    struct database_set wanted = database_set_common(databases, &redis->import.options->databases);
    return !database_set_is_empty(&wanted);
}

static bool round_run(struct redis *redis, bool is_last)
{
    struct follow *follow = redis->follow;
    struct database_set stale = { 0 };
    if (!feeds_await(redis)) {
        return false;
    }
    for (uint32_t i = 0; i < redis->sources.count; i++) {
        struct feed *feed = &follow->feeds[i];
        if (is_last && feed->is_stale_at_end) {
            database_set_fill(&stale);
        }
        database_set_add_all(&stale, &feed->stale);
        database_set_clear(&feed->stale);
        feed->is_ended = is_last;
        feed->are_streams_stale = is_last ? !feed->is_stale_at_end : feed->are_streams_stale;
    }
    if (wants_any(redis, &stale)) {
        ready_take_back(follow);
    }
    comparison_mark_stale(redis->comparison, &stale);
    bool is_good = database_set_is_empty(&stale) || redis_mirror(redis, &stale);
    for (redis->at = 0; is_good && redis->at < redis->sources.count; redis->at++) {
        rests_end(follow, is_last ? UINT64_MAX : client_now_ms());
        is_good = feed_run(redis);
    }
    return is_good;
}

/* ── ending ──────────────────────────────────────────────────────────────────────────────────── */

static bool is_told_up_to(const struct feed *feed, uint64_t offset)
{
    return database_set_is_full(&feed->stale) ||
           (feed->is_replica ? feed->replica.offset >= offset : !feed->events.is_awaited);
}

/* Waits until the feed has reported every change that its server has made up to now. */
static bool feed_await(struct redis *redis, struct feed *feed)
{
    uint64_t end = 0;
    if (!source_check(feed->source) || !feed_tick(feed)) {
        return false;
    }
    if (!feed->is_replica) {
        events_mark(feed);
    } else if (!text_to_u64(source_field(feed->source, "master_repl_offset"), &end)) {
        database_set_fill(&feed->stale);
    }
    for (uint64_t heard_ms = client_now_ms(); !is_told_up_to(feed, end);) {
        uint64_t before = feed->replica.offset;
        if (!note_later(redis)) {
            return false;
        }
        heard_ms = feed->replica.offset != before ? client_now_ms() : heard_ms;
        if (client_now_ms() - heard_ms > CLI_RETRY_TIMEOUT_MS) {
            return source_fail(
                feed->source,
                slice_from("timed out waiting for its last changes; check that it is running"));
        }
    }
    return true;
}

static bool ends_await(struct redis *redis)
{
    bool is_good = true;
    for (uint32_t i = 0; is_good && i < redis->sources.count; i++) {
        is_good = feed_await(redis, &redis->follow->feeds[i]);
    }
    return is_good;
}

/* Runs the final comparison.  Keys that a client wrote after the last changes were copied are not
 * copied any more, but must be reported as differences. */
static bool last_compare(struct redis *redis)
{
    if (!comparison_catch_up(redis->comparison) || !ends_await(redis)) {
        return false;
    }
    for (uint32_t at = 0; at < redis->sources.count; at++) {
        struct feed *feed = &redis->follow->feeds[at];
        streams_note(feed);
        comparison_mark_stale(redis->comparison, &feed->stale);
        for (uint32_t i = 0; i < feed->changed.count; i++) {
            for (struct slice rest = buffer_slice(&feed->changed.at[i].keys); rest.size > 0;) {
                comparison_mark_changed(redis->comparison, i, keys_next(&rest));
            }
        }
    }
    return comparison_finish(redis->comparison);
}

/* ── the main sequence ───────────────────────────────────────────────────────────────────────── */

/* Returns the number of keys that still have to be copied or compared, or UINT64_MAX if whole
 * databases do. */
static uint64_t backlog_of(const struct redis *redis)
{
    uint64_t keys = comparison_backlog(redis->comparison);
    bool is_stale = comparison_is_stale(redis->comparison);
    for (uint32_t at = 0; at < redis->sources.count; at++) {
        const struct feed *feed = &redis->follow->feeds[at];
        is_stale = is_stale || wants_any(redis, &feed->stale);
        for (uint32_t i = 0; i < feed->changed.count; i++) {
            keys += feed->changed.at[i].set.count;
        }
    }
    return is_stale ? UINT64_MAX : keys;
}

static bool step(struct redis *redis)
{
    bool is_good = round_run(redis, /* is_last= */ false);
    if (comparison_is_stale(redis->comparison)) {
        ready_take_back(redis->follow);
    }
    is_good = is_good && comparison_step(redis->comparison);
    if (is_good && import_is_due(&redis->import)) {
        /* Save the resume state, so that the key by which a resumed run checks that the target was
         * not emptied is a key that still exists. */
        import_save(&redis->import, 0, 0);
    }
    return is_good;
}

/* Works off the changes that piled up during a pass over all keys.  It stops when the backlog is
 * small, or no longer shrinks because the clients write too fast. */
static bool catch_up(struct redis *redis)
{
    uint64_t least = UINT64_MAX;
    for (uint32_t tries = 0; tries < CATCH_UP_TRIES && !is_over();) {
        if (!step(redis) || !follow_note(redis)) {
            return false;
        }
        cli_progress_clear(&redis->import.progress);
        redis->import.progress.is_shown = false;
        uint64_t backlog = backlog_of(redis);
        if (backlog <= BATCH_KEYS) {
            break;
        }
        tries = backlog < least - least / 8 ? 0 : tries + 1;
        least = backlog < least ? backlog : least;
        if (tries > 0) {
            /* Pause, because a key is compared only after it has stopped changing. */
            cli_sleep_ms(WAIT_MS);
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
    import->keys = 0;
    cli_progress_begin(&import->progress, "compare", 0);
    if (!import->options->skips_compare) {
        comparison_begin(redis);
    }
    bool is_good =
        follow_note(redis) && cli_catalog_write(&import->catalog, &import->load, import->options) &&
        catch_up(redis) && access_bring(&redis->access, &redis->sources, /* is_last= */ false) &&
        follow_note(redis);
    follow->was_ready = is_good;
    if (is_good) {
        import->resume.was_ready = true;
        import_save(import, 0, 0);
        /* Report what was not imported now, while the user can still call off the switch-over. */
        (void)import_say_left(import);
    }
    while (is_good && !is_over()) {
        if (!follow->is_ready) {
            follow->is_ready = true;
            printf("follows: all is here; stop the clients of the old server, then press Ctrl-C\n");
            (void)fflush(stdout);
        }
        is_good = note_later(redis) && (is_over() || step(redis)) &&
                  (follow->is_ready || catch_up(redis));
    }
    if (!is_good || !ends_await(redis) || !round_run(redis, /* is_last= */ true) ||
        (redis->comparison != NULL && !last_compare(redis))) {
        return false;
    }
    printf("followed: %" PRIu64 " changes\n", follow->keys);
    return true;
}
