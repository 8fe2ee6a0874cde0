/*
 * cli_import_redis.c — keys of a running Redis (or whatever speaks like it) into a cluster.
 *
 * SCAN names the keys, PEXPIRETIME or PTTL and DUMP say what is in them: every server answers
 * these, those of hosting companies, too.  A key that changes meanwhile has its old or its new
 * value; one that is written behind the scan is missing.  So clients stop writing first, or the
 * comparison at the end says what they have changed.
 *
 * Read next: cli_import.h.
 */
#include "cli/migrate/cli_redis.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/text.h"

#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

enum { PAYLOAD_END_BYTES = 10, REDIS_DATABASES_MAX = 1 << 16 };

bool redis_ask(struct redis *redis, const struct slice *args, uint32_t count)
{
    int result = cli_conn_command(&redis->conn, args, count);
    const struct cli_reply *reply = &redis->conn.link.parser.reply;
    if (result < 0) {
        return cli_fail(&redis->import.error, "%s", redis->conn.error);
    }
    struct slice text = cli_text(reply, 0);
    return reply->nodes[0].kind != CLI_ERROR ||
           cli_fail(&redis->import.error, "%s: %.*s", redis->import.from, (int)text.size,
                    text.data);
}

bool redis_select(struct redis *redis, uint32_t database)
{
    char number[TEXT_I64_BYTES_MAX];
    struct slice args[2] = { slice_from("SELECT") };
    args[1] = slice_make(number, text_from_u64(database, number));
    return redis_ask(redis, args, 2);
}

/* ── one piece of a scan ─────────────────────────────────────────────────────────────────────── */

void redis_key_add(struct redis *redis, struct slice key)
{
    buffer_append(&redis->keys, &key.size, sizeof(key.size));
    buffer_append_slice(&redis->keys, key);
}

/* Takes cursor and keys out of the reply to SCAN. */
static bool keys_take(struct redis *redis)
{
    const struct cli_reply *reply = &redis->conn.link.parser.reply;
    redis->keys.size = 0;
    redis->cursor.size = 0;
    if (reply->count < 3 || !cli_is_aggregate(&reply->nodes[2])) {
        return cli_fail(&redis->import.error, "%s: it answers SCAN with something else",
                        redis->import.from);
    }
    buffer_append_slice(&redis->cursor, cli_text(reply, 1));
    for (uint32_t at = 3; at < reply->nodes[2].end; at++) {
        redis_key_add(redis, cli_text(reply, at));
    }
    return true;
}

/* The key that stands at *at; moves on. */
static struct slice key_next(const struct redis *redis, size_t *at)
{
    struct slice key = { NULL, 0 };
    memcpy(&key.size, redis->keys.data + *at, sizeof(key.size));
    key.data = redis->keys.data + *at + sizeof(key.size);
    *at += sizeof(key.size) + key.size;
    return key;
}

static uint64_t expiry_of(const struct redis *redis, const struct cli_node *node)
{
    int64_t answer = node->kind == CLI_INTEGER ? node->integer : -1;
    if (answer < 0 || redis->says_when) {
        return answer < 0 ? 0 : (uint64_t)answer;
    }
    struct timespec now;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    uint64_t now_ms = (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
    return now_ms + (uint64_t)answer;
}

/* Takes the next reply to what was asked in one go. */
static bool reply_next(struct redis *redis)
{
    return cli_conn_answer(&redis->conn) == 0 ||
           cli_fail(&redis->import.error, "%s", redis->conn.error);
}

static bool forget(struct redis *redis, const struct rdb_record *record)
{
    return cli_load_delete(&redis->import.load, record) ||
           cli_fail_text(&redis->import.error, buffer_slice(&redis->import.load.error));
}

bool redis_values_take(struct redis *redis, uint32_t database, redis_record_fn *fn, bool is_mirror)
{
    const struct cli_reply *reply = &redis->conn.link.parser.reply;
    for (size_t at = 0; at < redis->keys.size;) {
        size_t behind = at;
        struct slice args[2] = { slice_from(redis->says_when ? "PEXPIRETIME" : "PTTL"),
                                 key_next(redis, &behind) };
        cli_request(&redis->conn.output, args, 2);
        args[0] = slice_from("DUMP");
        cli_request(&redis->conn.output, args, 2);
        at = behind;
    }
    for (size_t at = 0; at < redis->keys.size;) {
        struct rdb_record record = { .database = database, .key = key_next(redis, &at) };
        if (!reply_next(redis)) {
            return false;
        }
        record.expire_ms = expiry_of(redis, &reply->nodes[0]);
        if (!reply_next(redis)) {
            return false;
        }
        struct slice payload = cli_text(reply, 0);
        if (reply->nodes[0].kind == CLI_ERROR) {
            cli_load_refuse(&redis->import.load, payload, record.key);
            continue;
        }
        if (reply->nodes[0].kind != CLI_BULK || payload.size <= PAYLOAD_END_BYTES) {
            if (is_mirror && !forget(redis, &record)) {
                return false;
            }
            continue; /* it is gone */
        }
        record.form = (unsigned char)payload.data[0];
        record.value = slice_make(payload.data + 1, payload.size - 1 - PAYLOAD_END_BYTES);
        if (!fn(&redis->import, &record)) {
            return false;
        }
    }
    return true;
}

/* ── databases ───────────────────────────────────────────────────────────────────────────────── */

/* Writes down how far it is, when everything before that is written. */
static bool checkpoint(struct redis *redis, uint32_t database)
{
    uint64_t cursor = 0;
    if (!import_is_due(&redis->import) || !text_to_u64(buffer_slice(&redis->cursor), &cursor)) {
        return true;
    }
    if (!cli_load_finish(&redis->import.load)) {
        return cli_fail_text(&redis->import.error, buffer_slice(&redis->import.load.error));
    }
    import_save(&redis->import, database, cursor);
    return true;
}

static bool database_walk(struct redis *redis, uint32_t database, uint64_t cursor,
                          redis_record_fn *fn)
{
    char number[TEXT_I64_BYTES_MAX];
    struct slice scan[4] = {
        slice_from("SCAN"), { NULL, 0 }, slice_from("COUNT"), slice_from("1000")
    };
    if (!redis_select(redis, database)) {
        return false;
    }
    redis->cursor.size = 0;
    buffer_append(&redis->cursor, number, text_from_u64(cursor, number));
    do {
        struct buffer at = { 0 };
        buffer_append_slice(&at, buffer_slice(&redis->cursor));
        scan[1] = buffer_slice(&at);
        bool is_good = redis_ask(redis, scan, 4) && keys_take(redis) &&
                       redis_values_take(redis, database, fn, /* is_mirror= */ false) &&
                       (fn == import_compare || follow_note(redis));
        buffer_free(&at);
        if (!is_good || (fn != import_compare && !checkpoint(redis, database))) {
            return false;
        }
    } while (!slice_equal(buffer_slice(&redis->cursor), slice_from("0")));
    return true;
}

/* What INFO says: "db3:keys=17,expires=0,avg_ttl=0". */
static uint64_t keys_in(struct slice info, uint32_t database)
{
    char line[32];
    uint64_t keys = 0;
    int size = snprintf(line, sizeof(line), "db%u:keys=", database);
    const char *found = memmem(info.data, info.size, line, (size_t)size);
    const char *at = found == NULL ? "" : found + size;
    for (; *at >= '0' && *at <= '9'; at++) {
        keys = keys * 10 + (uint64_t)(*at - '0');
    }
    return keys;
}

static bool databases_walk(struct redis *redis, struct slice info, uint64_t first, uint64_t cursor,
                           redis_record_fn *fn)
{
    bool is_good = true;
    for (uint32_t i = (uint32_t)first; is_good && i < REDIS_DATABASES_MAX; i++) {
        bool is_wanted = import_wants(&redis->import, i) && keys_in(info, i) > 0;
        is_good = !is_wanted || database_walk(redis, i, i == first ? cursor : 0, fn);
    }
    if (is_good && !cli_load_finish(&redis->import.load)) {
        is_good = cli_fail_text(&redis->import.error, buffer_slice(&redis->import.load.error));
    }
    return is_good;
}

/* ── the course of it ────────────────────────────────────────────────────────────────────────── */

static bool write_one(struct import *import, const struct rdb_record *record)
{
    return import_write(import, record, /* position= */ 0);
}

static bool source_open(struct redis *redis)
{
    const struct cli_move_options *options = redis->import.options;
    struct client_node source;
    cli_conn_init(&redis->conn);
    if (!client_node_parse(slice_from(redis->import.from), 0, &source)) {
        return cli_fail(&redis->import.error, "%s: not an address", redis->import.from);
    }
    cli_conn_target(&redis->conn, slice_from(source.host), source.port);
    cli_conn_login(&redis->conn, options->source_user, options->source_password);
    redis->conn.wants_resp3 = false;
    return cli_conn_open(&redis->conn) == 0 ||
           cli_fail(&redis->import.error, "%s", redis->conn.error);
}

/* What only later versions know. */
static void abilities_ask(struct redis *redis)
{
    struct slice args[2] = { slice_from("PEXPIRETIME"), slice_from("") };
    const struct cli_reply *reply = &redis->conn.link.parser.reply;
    redis->says_when =
        cli_conn_command(&redis->conn, args, 2) == 0 && reply->nodes[0].kind == CLI_INTEGER;
    args[0] = slice_from("FUNCTION");
    args[1] = slice_from("LIST");
    if (cli_conn_command(&redis->conn, args, 2) == 0 && reply->nodes[0].kind == CLI_ARRAY) {
        redis->import.functions = reply->nodes[0].count;
    }
}

/* What INFO says of its databases; false: import->error. */
static bool databases_ask(struct redis *redis, struct buffer *info)
{
    struct slice args[2] = { slice_from("INFO"), slice_from("keyspace") };
    struct import *import = &redis->import;
    if (!redis_ask(redis, args, 2)) {
        return false;
    }
    info->size = 0;
    buffer_append_slice(info, cli_text(&redis->conn.link.parser.reply, 0));
    buffer_append(info, "\n", 2);
    import->total = 0;
    for (uint32_t i = 0; i < REDIS_DATABASES_MAX; i++) {
        import->total += import_wants(import, i) ? keys_in(buffer_slice(info), i) : 0;
    }
    return true;
}

/* Cursors mean something only to the process that gave them. */
static bool stamp_ask(struct redis *redis, uint64_t *out)
{
    struct slice args[2] = { slice_from("INFO"), slice_from("server") };
    if (!redis_ask(redis, args, 2)) {
        return false;
    }
    struct slice text = cli_text(&redis->conn.link.parser.reply, 0);
    const char *run_id = memmem(text.data, text.size, "run_id:", 7);
    bool has_id = run_id != NULL && (size_t)(text.data + text.size - run_id) >= 47;
    *out = has_id ? hash_key(slice_make(run_id + 7, 40), 0) : 0;
    return true;
}

static bool run(struct redis *redis, struct buffer *info)
{
    struct import *import = &redis->import;
    uint64_t stamp = 0;
    if (!stamp_ask(redis, &stamp) || !databases_ask(redis, info)) {
        return false;
    }
    abilities_ask(redis);
    if (!import_begin(import, stamp) || (import->options->follows && !follow_begin(redis))) {
        return false;
    }
    uint64_t before = import->load.written;
    cli_progress_begin(&import->progress, import->what, 0);
    if (import->resume.saved_ms == 0) {
        import_save(import, import->resume.part, import->resume.position);
    }
    if (!databases_walk(redis, buffer_slice(info), import->resume.part, import->resume.position,
                        write_one)) {
        return false;
    }
    import_say_written(import, before);
    if ((redis->follow != NULL && !follow_run(redis)) || !databases_ask(redis, info)) {
        return false;
    }
    import->keys = 0;
    cli_progress_begin(&import->progress, "compare", 0);
    return import->options->skips_compare ||
           databases_walk(redis, buffer_slice(info), 0, 0, import_compare);
}

int import_redis_run(struct cli *cli, const struct cli_move_options *options, const char *from)
{
    struct redis redis = { 0 };
    struct buffer info = { 0 };
    import_init(&redis.import, cli, options, "import", from);
    bool is_good = source_open(&redis) && run(&redis, &info);
    follow_end(&redis);
    cli_conn_deinit(&redis.conn);
    buffer_free(&redis.keys);
    buffer_free(&redis.cursor);
    buffer_free(&info);
    return import_end(&redis.import, is_good);
}
