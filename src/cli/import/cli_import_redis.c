/*
 * cli_import_redis.c — imports the keys of a running Redis, or a compatible server, into a cluster.
 *
 * SCAN lists the keys, and DUMP with PEXPIRETIME or PTTL fetches them.  Every server supports these
 * commands, including managed services.  A key that changes meanwhile gets its old or its new
 * value, and a key created where the scan has already passed is missed.  So either clients stop
 * writing first, or their changes are followed, or the final comparison reports what they have
 * changed.  The comparison works both ways: the cluster is also scanned for keys that the source
 * did not list.
 *
 * Read next: cli_redis_import_state.h, cli_source_servers.h.
 */
#include "cli/import/cli_redis_import_state.h"

#include "base/database_prefix.h"
#include "base/text.h"
#include "cli/backup/cli_rdb_mmap_reader.h"
#include "cli/import/cli_self_import_check.h"
#include "cli/import/cli_series_rules.h"
#include "cli/import/cli_source_target_comparison.h"
#include "cli/standby/cli_standby.h"

#include <stdlib.h>
#include <unistd.h>

enum {
    /* The import fails after this many consecutive connections break without delivering a key. */
    TRIES_MAX = 3,
    /* While a snapshot is copied, the change feeds are polled after every this many keys. */
    NOTE_KEYS = 1024,
    /* The number of keys that are requested from the source in one pipeline. */
    BATCH_KEYS = 1000,
};

/* The reason for reading a key from the source, which decides what is done with it. */
enum pass {
    /* The key is copied for the first time. */
    PASS_COPY,
    /* The key is copied again, along with its whole database. */
    PASS_MIRROR,
    /* The key is copied again on its own, because it has changed. */
    PASS_CHANGE,
    /* The key is compared, along with its whole database. */
    PASS_COMPARE,
    /* The key is compared again on its own. */
    PASS_RECHECK,
};

static bool compares(enum pass pass)
{
    return pass == PASS_COMPARE || pass == PASS_RECHECK;
}

/* Returns true if the import has written this key to the cluster, and so may delete it. */
static bool is_ours(const struct redis *redis, uint32_t database, struct slice key)
{
    return redis->import.owns_all || key_set_has(&redis->imported, database, key);
}

bool redis_is_foreign(const struct redis *redis, uint32_t database, struct slice key)
{
    const struct import *import = &redis->import;
    /* A resumed `import --follow` no longer knows which keys the interrupted run wrote, so it
     * treats no key as the cluster's own. */
    return !is_ours(redis, database, key) && import->options->existing != CLI_EXISTING_NONE &&
           !(import->is_resumed && import->options->follows);
}

/* Handles a key that the source does not have: checks that the cluster lacks it too, or deletes it
 * there, depending on `pass`. */
static bool absence_take(struct redis *redis, const struct rdb_record *record, enum pass pass)
{
    if (pass == PASS_RECHECK) {
        return cli_load_compare_absent(&redis->import.load, record->database, record->key);
    }
    return pass != PASS_CHANGE || !is_ours(redis, record->database, record->key) ||
           import_delete(&redis->import, record->database, record->key);
}

static bool record_take(struct redis *redis, const struct rdb_record *record, enum pass pass)
{
    struct import *import = &redis->import;
    if (pass == PASS_COMPARE ||
        (pass != PASS_CHANGE && pass != PASS_RECHECK && import->load.is_mirror)) {
        (void)key_set_add(&redis->seen, record->database, record->key);
    }
    if (compares(pass)) {
        comparison_meet(redis->comparison, record);
        return import_compare(import, record);
    }
    if (import->options->follows || import->options->existing == CLI_EXISTING_REPLACE) {
        (void)key_set_add(&redis->imported, record->database, record->key);
    }
    if (redis->follow != NULL) {
        follow_copied(redis, record);
    }
    return import_write(import, record, /* position= */ 0);
}

/* ── values ──────────────────────────────────────────────────────────────────────────────────── */

/* Returns true if an error reply is about the state of the server, and says nothing about the
 * requested key. */
static bool is_of_the_server(struct slice error)
{
    return cli_error_is_transient(error) || slice_begins(error, "MOVED ") ||
           slice_begins(error, "ASK ") || slice_begins(error, "REDIRECT ") ||
           slice_begins(error, "NOAUTH ") || slice_begins(error, "ERR unknown command");
}

/* Returns true if the source has never listed or reported this key.  Other clients may write any
 * key to the cluster, including one that the source cannot be asked for. */
static bool is_unnamed(const struct redis *redis, uint32_t database, struct slice key)
{
    return !key_set_has(&redis->imported, database, key) && !follow_has_noted(redis, database, key);
}

static bool is_out_of_reach(struct slice error)
{
    return slice_begins(error, "NOPERM ") || slice_begins(error, "MOVED ") ||
           slice_begins(error, "ASK ") || slice_begins(error, "CLUSTERDOWN ");
}

/* Processes one fetched key.  `kind` and redis->payload hold the reply to DUMP, and the connection
 * holds the reply with the key's expiry. */
static bool value_take(struct redis *redis, struct rdb_record *record, enum cli_kind kind,
                       enum pass pass)
{
    struct source *source = &redis->sources.all[redis->at];
    const struct cli_reply *reply = &source->conn.link.parser.reply;
    struct slice payload = buffer_slice(&redis->payload);
    if (kind == CLI_ERROR) {
        if (pass == PASS_RECHECK && is_out_of_reach(payload) &&
            is_unnamed(redis, record->database, record->key)) {
            return absence_take(redis, record, pass);
        }
        if (is_of_the_server(payload)) {
            return source_fail(source, payload);
        }
        if (!compares(pass) || redis->import.load.refusals_count == 0) {
            cli_load_refuse(&redis->import.load, payload, record->key);
        }
        return true;
    }
    if (reply->nodes[0].kind != CLI_INTEGER) {
        return source_fail(source, cli_text(reply, 0));
    }
    int64_t expiry = reply->nodes[0].integer;
    if (kind == CLI_NULL || expiry == -2) {
        return absence_take(redis, record, pass);
    }
    if (kind != CLI_BULK || expiry < -1 ||
        !load_take_payload(payload, record, &redis->import.load.expanded)) {
        return source_fail(source,
                           slice_from("it sent a damaged value; import an RDB file instead"));
    }
    if (pass == PASS_COPY && (unsigned char)payload.data[0] == RDB_KEY_METADATA) {
        redis->import.keys_with_metadata += 1;
    }
    record->expire_ms = expiry < 0 ? 0 : (uint64_t)expiry + (source->says_when ? 0 : cli_wall_ms());
    if (!compares(pass) && record_is_series(record)) {
        if (!redis->has_series) {
            /* The caller asks for the key again, this time with its rules. */
            redis->has_series = true;
            return true;
        }
        record_add_links(record, buffer_slice(&redis->links), &redis->linked_value);
    }
    return record_take(redis, record, pass);
}

/* Fetches and processes all of *keys in one pipeline.  If the connection breaks, *keys holds the
 * keys that must be requested again. */
static bool values_try(struct redis *redis, uint32_t database, struct slice *keys, enum pass pass)
{
    struct source *source = &redis->sources.all[redis->at];
    struct cli_conn *conn = &source->conn;
    if (!source_ready(source) || !source_select(source, database)) {
        return false;
    }
    bool asks_links = redis->has_series && !compares(pass);
    for (struct slice rest = *keys; rest.size > 0;) {
        struct slice args[2] = { slice_from("DUMP"), keys_next(&rest) };
        cli_request(&conn->output, args, 2);
        if (asks_links) {
            args[0] = slice_from("TS.INFO");
            cli_request(&conn->output, args, 2);
        }
        args[0] = slice_from(source->says_when ? "PEXPIRETIME" : "PTTL");
        cli_request(&conn->output, args, 2);
    }
    while (keys->size > 0 && cli_conn_answer(conn) == 0) {
        enum cli_kind kind = conn->link.parser.reply.nodes[0].kind;
        redis->payload.size = 0;
        buffer_append_slice(&redis->payload, cli_text(&conn->link.parser.reply, 0));
        if (cli_conn_answer(conn) < 0) {
            break;
        }
        if (asks_links) {
            series_info_read(&conn->link.parser.reply, &redis->links, &redis->linked_keys);
            if (cli_conn_answer(conn) < 0) {
                break;
            }
        }
        struct slice rest = *keys;
        struct rdb_record record = { .database = database, .key = keys_next(&rest) };
        if (!value_take(redis, &record, kind, pass)) {
            /* Close the connection, because the remaining pipelined replies would never be read. */
            cli_conn_close(conn);
            return false;
        }
        if (redis->has_series && !asks_links && !compares(pass)) {
            cli_conn_close(conn);
            break;
        }
        *keys = rest;
    }
    return true;
}

static bool values_take(struct redis *redis, uint32_t database, struct slice keys, enum pass pass)
{
    redis->linked_keys.size = 0;
    for (uint32_t tries = 0; keys.size > 0;) {
        size_t before = keys.size;
        if (!values_try(redis, database, &keys, pass)) {
            return false;
        }
        tries = keys.size < before ? 0 : tries + 1;
        if (tries == TRIES_MAX) {
            return cli_fail(&redis->import.error, "%s", redis->sources.all[redis->at].conn.error);
        }
    }
    return true;
}

/* A feed does not report the destinations that a write to a time series changes, so the other ends
 * of the keys' rules are copied too. */
bool redis_keys_mirror(struct redis *redis, uint32_t database, struct slice keys)
{
    bool is_good = values_take(redis, database, keys, PASS_CHANGE);
    CLEANUP(buffer_free) struct buffer linked = redis->linked_keys;
    redis->linked_keys = (struct buffer){ 0 };
    for (struct slice rest = buffer_slice(&linked); rest.size > 0;) {
        comparison_mark_changed(redis->comparison, database, keys_next(&rest));
    }
    /* A key may be copied twice, and its older value must not arrive last. */
    return is_good &&
           (linked.size == 0 || (cli_load_finish(&redis->import.load) &&
                                 values_take(redis, database, buffer_slice(&linked), PASS_CHANGE) &&
                                 cli_load_finish(&redis->import.load)));
}

bool redis_keys_compare(struct redis *redis, uint32_t database, struct slice keys)
{
    struct buffer batch = { 0 };
    bool is_good = true;
    for (redis->at = 0; redis->at < redis->sources.count; redis->at++) {
        struct source *source = &redis->sources.all[redis->at];
        for (struct slice rest = keys; is_good && rest.size > 0;) {
            is_good = source_try_select(source, database);
            batch.size = 0;
            for (uint32_t count = 0; is_good && count < BATCH_KEYS && rest.size > 0;) {
                struct slice key = keys_next(&rest);
                if (!source_has_slot(source, key)) {
                    continue;
                }
                count += 1;
                if (source->conn.database != database && is_unnamed(redis, database, key)) {
                    is_good = cli_load_compare_absent(&redis->import.load, database, key);
                } else {
                    rdb_texts_add(&batch, key);
                }
            }
            is_good = is_good && values_take(redis, database, buffer_slice(&batch), PASS_RECHECK) &&
                      follow_note(redis);
        }
    }
    buffer_free(&batch);
    return is_good;
}

/* ── scans ───────────────────────────────────────────────────────────────────────────────────── */

struct scan {
    uint64_t cursor;
    char number[TEXT_I64_BYTES_MAX];
    struct slice args[4];
    /* The keys in the last reply to SCAN. */
    struct buffer keys;
};

static const struct slice *scan_request(struct scan *scan)
{
    scan->args[0] = slice_from("SCAN");
    scan->args[1] = slice_make(scan->number, text_from_u64(scan->cursor, scan->number));
    scan->args[2] = slice_from("COUNT");
    scan->args[3] = slice_from("1000");
    return scan->args;
}

static bool scan_take(struct scan *scan, const struct cli_reply *reply, struct buffer *error)
{
    if (reply == NULL) {
        return false;
    }
    if (reply->count < 3 || !cli_is_aggregate(&reply->nodes[2]) ||
        !text_to_u64(cli_text(reply, 1), &scan->cursor)) {
        struct slice text = cli_text(reply, 0);
        return cli_fail(error, "unexpected reply to SCAN: %.*s", (int)text.size, text.data);
    }
    scan->keys.size = 0;
    for (uint32_t at = 3; at < reply->nodes[2].end; at++) {
        rdb_texts_add(&scan->keys, cli_text(reply, at));
    }
    return true;
}

/* If a save is due, waits for all pending writes and then saves the cursor as the resume point. */
static bool checkpoint(struct redis *redis, uint32_t database, uint64_t cursor)
{
    if (!import_is_due(&redis->import) || cursor == 0) {
        return true;
    }
    if (!cli_load_finish(&redis->import.load)) {
        return false;
    }
    import_save(&redis->import, (uint64_t)redis->at << 32 | database, cursor);
    return true;
}

static bool database_walk(struct redis *redis, uint32_t database, uint64_t cursor, enum pass pass)
{
    struct source *source = &redis->sources.all[redis->at];
    struct scan scan = { .cursor = cursor };
    bool is_good = true;
    do {
        is_good =
            source_select(source, database) &&
            scan_take(&scan, source_ask(source, scan_request(&scan), 4), &redis->import.error) &&
            values_take(redis, database, buffer_slice(&scan.keys), pass) &&
            (redis->follow == NULL || follow_note(redis)) &&
            (pass != PASS_COPY || checkpoint(redis, database, scan.cursor));
    } while (is_good && scan.cursor != 0);
    buffer_free(&scan.keys);
    return is_good;
}

/* Scans the selected databases of source redis->at and processes all their keys, starting at
 * `cursor` in database `first`. */
static bool source_walk(struct redis *redis, const struct database_set *databases, uint32_t first,
                        uint64_t cursor, enum pass pass)
{
    struct source *source = &redis->sources.all[redis->at];
    uint64_t keys = 0;
    bool is_good = source_check(source);
    for (uint32_t i = first; is_good && source_database(source, &i, &keys); i++) {
        is_good =
            !cli_move_wants(databases, i) || database_walk(redis, i, i == first ? cursor : 0, pass);
    }
    return is_good && source_check(source);
}

/* ── keys that only the cluster has ──────────────────────────────────────────────────────────── */

static bool surplus_take(struct redis *redis, uint32_t database, struct slice key, enum pass pass)
{
    struct import *import = &redis->import;
    if (pass != PASS_COMPARE) {
        return !is_ours(redis, database, key) || import_delete(import, database, key);
    }
    if (!redis_is_foreign(redis, database, key)) {
        return cli_load_compare_absent(&import->load, database, key);
    }
    import->foreign += redis->comparison == NULL;
    comparison_meet_foreign(redis->comparison, database, key);
    return true;
}

static bool database_sweep(struct redis *redis, uint32_t database, enum pass pass)
{
    struct import *import = &redis->import;
    struct slice size = slice_from("DBSIZE");
    const struct cli_reply *reply = load_ask(&import->load, database, &size, 1);
    if (reply == NULL || (reply->nodes[0].kind == CLI_INTEGER && reply->nodes[0].integer == 0)) {
        return reply != NULL;
    }
    struct scan scan = { 0 };
    bool is_good = true;
    do {
        reply = load_ask(&import->load, database, scan_request(&scan), 4);
        is_good = scan_take(&scan, reply, &import->error) &&
                  (redis->follow == NULL || follow_note(redis));
        for (struct slice rest = buffer_slice(&scan.keys); is_good && rest.size > 0;) {
            struct slice key = keys_next(&rest);
            is_good = key_set_has(&redis->seen, database, key) ||
                      surplus_take(redis, database, key, pass);
        }
    } while (is_good && scan.cursor != 0);
    buffer_free(&scan.keys);
    return is_good;
}

/* Scans the target cluster for keys that the preceding scan of the source servers did not see, and
 * deletes or reports them. */
static bool sweep(struct redis *redis, const struct database_set *databases, enum pass pass)
{
    bool is_good = cli_load_finish(&redis->import.load);
    uint32_t count = is_good ? cli_load_databases(&redis->import.load) : 0;
    for (uint32_t i = 0; is_good && database_set_next(databases, &i) && i < count; i++) {
        is_good = database_sweep(redis, i, pass);
    }
    key_set_free(&redis->seen);
    return is_good && cli_load_finish(&redis->import.load);
}

static bool all_walk(struct redis *redis, const struct database_set *databases, enum pass pass)
{
    struct database_set wanted = database_set_common(databases, &redis->import.options->databases);
    bool is_good = true;
    for (redis->at = 0; is_good && redis->at < redis->sources.count; redis->at++) {
        is_good = source_walk(redis, &wanted, 0, 0, pass);
    }
    return is_good && sweep(redis, &wanted, pass);
}

bool redis_mirror(struct redis *redis, const struct database_set *databases)
{
    return all_walk(redis, databases, PASS_MIRROR);
}

bool redis_compare(struct redis *redis, const struct database_set *databases)
{
    return all_walk(redis, databases, PASS_COMPARE);
}

/* ── the main sequence ───────────────────────────────────────────────────────────────────────── */

static bool snapshot_take(void *context, const struct rdb_record *record, uint64_t position)
{
    struct redis *redis = context;
    if (!import_wants(&redis->import, record->database)) {
        return true;
    }
    return record_take(redis, record, PASS_COPY) &&
           (redis->import.keys % NOTE_KEYS != 0 ||
            (follow_note(redis) && checkpoint(redis, record->database, position)));
}

/* Copies the keys from the RDB snapshot that was received as a replica.  Returns false without an
 * error if there is no readable snapshot, so that the keys must be scanned instead. */
static bool snapshot_copy(struct redis *redis)
{
    int fd = redis->follow != NULL ? follow_take_snapshot(redis) : -1;
    if (fd < 0) {
        return false;
    }
    struct mapped file = { .path = "the snapshot" };
    struct rdb_file rdb = { 0 };
    struct buffer ignored = { 0 };
    uint64_t keys = 0;
    bool is_good = mapped_take(&file, fd, &ignored) &&
                   mapped_check(&file, /* databases= */ NULL, &rdb, &keys, &ignored) &&
                   mapped_walk(&file, snapshot_take, redis, &redis->import.error);
    if (is_good) {
        redis->import.modules += rdb.modules;
        redis->import.keys_with_metadata += rdb.keys_with_metadata;
    }
    rdb_file_free(&rdb);
    buffer_free(&ignored);
    mapped_close(&file);
    (void)close(fd);
    return is_good;
}

static bool copy(struct redis *redis)
{
    struct import *import = &redis->import;
    uint64_t before = import->load.written;
    uint64_t part = redis->follow != NULL ? 0 : import->resume.part;
    uint64_t cursor = redis->follow != NULL ? 0 : import->resume.position;
    cli_progress_begin(&import->progress, import->what, 0);
    import_save(import, part, cursor);
    import->load.is_mirror = redis->follow != NULL && import->is_resumed;
    for (redis->at = (uint32_t)(part >> 32); redis->at < redis->sources.count; redis->at++) {
        if (!snapshot_copy(redis) &&
            (import->error.size > 0 ||
             !source_walk(redis, &import->options->databases, (uint32_t)part, cursor, PASS_COPY))) {
            return false;
        }
        part = 0;
        cursor = 0;
    }
    if (!cli_load_finish(&import->load)) {
        return false;
    }
    import_say_written(import, before);
    if (redis->follow != NULL) {
        /* Save the resume state again, now that it names a written key by which a resumed run can
         * check that the cluster was not emptied. */
        import_save(import, 0, 0);
    }
    return !import->load.is_mirror || sweep(redis, &import->options->databases, PASS_MIRROR);
}

/* Reads the sources' current number of keys, and their function libraries and search indexes. */
static bool sources_count(struct redis *redis)
{
    struct import *import = &redis->import;
    import->total = 0;
    import->keys = 0;
    import->catalog.libraries.size = 0;
    import->catalog.indexes.size = 0;
    import->catalog.has_untold = false;
    for (uint32_t at = 0; at < redis->sources.count; at++) {
        struct source *source = &redis->sources.all[at];
        uint64_t keys = 0;
        if (!source_check(source) || !source_note_functions(source) || !cli_indexes_read(source)) {
            return false;
        }
        for (uint32_t i = 0; source_database(source, &i, &keys); i++) {
            import->total += import_wants(import, i) ? keys : 0;
        }
    }
    return true;
}

static bool keys_import(struct redis *redis)
{
    struct import *import = &redis->import;
    const struct cli_move_options *options = import->options;
    bool is_good = sources_count(redis) && import_begin(import, sources_stamp(&redis->sources)) &&
                   (!options->follows ||
                    (access_read_events(&redis->access, &redis->sources) && follow_begin(redis))) &&
                   copy(redis) && (!options->follows || follow_run(redis));
    return follow_end(redis) && is_good;
}

static void origin_learn(struct import *import, struct source *source)
{
    struct cli_node_pool nodes;
    cli_node_pool_init(&nodes, &source->conn);
    import->origin = cli_origin_ask(&nodes, /* is_local= */ false, CLI_RETRY_TIMEOUT_MS);
    cli_node_pool_deinit(&nodes);
}

static bool access_end(struct redis *redis)
{
    cli_progress_clear(&redis->import.progress);
    return access_read_events(&redis->access, &redis->sources) &&
           access_bring(&redis->access, &redis->sources, /* is_last= */ true);
}

static bool run(struct redis *redis, struct cli_move_options *options, struct cli_service *service)
{
    struct import *import = &redis->import;
    import->load.is_live = true;
    if (!sources_open(&redis->sources, import) || !sources_are_others(&redis->sources, import) ||
        !access_read_databases(&redis->sources)) {
        return false;
    }
    bool is_minidb = source_field(&redis->sources.all[0], "minidb_version").size > 0;
    enum cli_standby_end end = options->follows
                                   ? cli_standby_run(import, &redis->sources.all[0], service)
                                   : CLI_STANDBY_UNFIT;
    options->skips_compare |= end == CLI_STANDBY_STOPPED;
    if (end == CLI_STANDBY_FAILED || end == CLI_STANDBY_STOPPED) {
        return end != CLI_STANDBY_FAILED;
    }
    if (end == CLI_STANDBY_MOVED) {
        /* Reconnect to the source, because the change stream may have outlived a restart of that
         * node. */
        sources_free(&redis->sources);
    } else if (is_minidb) {
        origin_learn(import, &redis->sources.all[0]);
    }
    bool is_good =
        end == CLI_STANDBY_MOVED ? sources_open(&redis->sources, import) : keys_import(redis);
    if (end == CLI_STANDBY_MOVED && options->skips_compare) {
        /* The migration is already complete, so a failure to copy users and settings is only
         * reported. */
        if (!is_good || !access_end(redis)) {
            access_give_up(&redis->access, import);
        }
        return true;
    }
    if (!is_good || !sources_count(redis)) {
        return false;
    }
    bool is_compared = options->follows && end == CLI_STANDBY_UNFIT;
    cli_progress_begin(&import->progress, "compare", 0);
    return (options->skips_compare || is_compared || redis_compare(redis, &options->databases)) &&
           access_end(redis);
}

int import_redis_run(struct cli *cli, const struct cli_move_options *options, const char *from)
{
    struct redis redis = { 0 };
    struct cli_move_options own = *options;
    struct cli_service service = { 0 };
    if (options->state_dir != NULL && !cli_service_start(&service, &cli->conn, options, from)) {
        return service.is_dismissed ? CLI_EXIT_DISMISSED : EXIT_FAILURE;
    }
    import_init(&redis.import, cli, &own, "import", service.dir != NULL ? service.from : from);
    bool is_good = run(&redis, &own, &service);
    sources_free(&redis.sources);
    key_set_free(&redis.seen);
    key_set_free(&redis.imported);
    buffer_free(&redis.payload);
    buffer_free(&redis.links);
    buffer_free(&redis.linked_value);
    buffer_free(&redis.linked_keys);
    access_free(&redis.access);
    int status = import_end(&redis.import, is_good);
    return service.is_dismissed    ? CLI_EXIT_DISMISSED
           : redis.access.has_left ? EXIT_FAILURE
                                   : status;
}
