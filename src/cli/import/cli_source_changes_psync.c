/*
 * cli_source_changes_psync.c — learns a source's changed keys by acting as its Redis replica (see
 * cli_source_changes.h).
 *
 *   PSYNC id offset      +FULLRESYNC id offset, a snapshot, then commands;  or +CONTINUE, commands
 *   REPLCONF ACK offset  without this, the server drops the replica
 *
 * Only the key names of a replicated command are used.  So the command need not be known here, need
 * not mean the same in a cluster, and need not arrive before its key expires.
 */
#include "base/text.h"
#include "cli/import/cli_source_changes.h"
#include "services/table.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    LINE_BYTES_MAX = 1024,
    /* This many bytes at the start of an RDB snapshot are searched for its auxiliary fields. */
    HEAD_BYTES = 512,
    /* The import gives up after this many full syncs, because each makes the source fork. */
    SNAPSHOTS_MAX = 8,
};

/* ── asking ──────────────────────────────────────────────────────────────────────────────────── */

/* Sends a REPLCONF option and ignores the result, because a server that does not know the option
 * works without it. */
static void option_tell(struct feed *feed, const char *name, struct slice value)
{
    const struct slice args[3] = { slice_from("REPLCONF"), slice_from(name), value };
    (void)cli_conn_command(&feed->conn, args, 3);
}

bool replica_open(struct feed *feed)
{
    struct replica_feed *replica = &feed->replica;
    struct slice version = source_field(feed->source, "valkey_version");
    char offset[TEXT_I64_BYTES_MAX];
    struct slice args[3] = { slice_from("PSYNC"), slice_from("?"), slice_from("-1") };
    if (replica->id[0] != '\0' && replica->state == REPLICA_STREAM) {
        args[1] = slice_from(replica->id);
        args[2] = slice_make(offset, text_from_u64(replica->offset + 1, offset));
    }
    if (slice_equal(source_field(feed->source, "slave_read_only"), slice_from("0"))) {
        feed_distrust(feed, "it is a replica that takes writes");
    }
    replica->state = REPLICA_ASKED;
    replica->partial = 0;
    if (cli_conn_open(&feed->conn) < 0) {
        return cli_fail(&feed->source->import->error, "%s", feed->conn.error);
    }
    /* Allow a diskless sync, so that the source need not write the snapshot to its disk. */
    option_tell(feed, "capa", slice_from("eof"));
    option_tell(feed, "capa", slice_from("psync2"));
    if (version.size > 0) {
        /* Without the replica's version, Valkey writes an old RDB format, and fails on data that
         * this format cannot hold. */
        option_tell(feed, "version", version);
    }
    cli_request(&feed->conn.output, args, 3);
    return true;
}

void replica_tick(struct feed *feed)
{
    char offset[TEXT_I64_BYTES_MAX];
    struct slice args[3] = { slice_from("REPLCONF"), slice_from("ACK") };
    args[2] = slice_make(offset, text_from_u64(feed->replica.written, offset));
    if (replica_is_streaming(feed) && feed->conn.output.size == 0) {
        cli_request(&feed->conn.output, args, 3);
    }
}

/* ── the snapshot ────────────────────────────────────────────────────────────────────────────── */

static struct slice unread(const struct feed *feed)
{
    const struct client_link *link = &feed->conn.link;
    return link->input.size > link->input_at
               ? slice_make(link->input.data + link->input_at, link->input.size - link->input_at)
               : slice_make("", 0);
}

/* Reads the next non-empty line, or returns false if it is incomplete.  The source sends empty
 * lines as keepalives while it prepares a snapshot. */
static bool line_take(struct feed *feed, struct slice *out)
{
    do {
        struct slice rest = unread(feed);
        const char *end = memchr(rest.data, '\n', rest.size);
        if (end == NULL && rest.size < LINE_BYTES_MAX) {
            return false;
        }
        *out = slice_make(rest.data, end != NULL ? (size_t)(end - rest.data) : rest.size - 1);
        feed->conn.link.input_at += out->size + 1;
        out->size -= out->size > 0 && out->data[out->size - 1] == '\r';
    } while (out->size == 0);
    return true;
}

static void snapshot_drop(struct feed *feed)
{
    if (feed->snapshot >= 0) {
        (void)close(feed->snapshot);
        feed->snapshot = -1;
    }
}

void replica_close(struct feed *feed)
{
    snapshot_drop(feed);
    cli_command_args_free(&feed->replica.words);
}

static bool full_begin(struct feed *feed, struct slice id, struct slice rest)
{
    struct replica_feed *replica = &feed->replica;
    if (id.size != REPLICA_ID_BYTES || !cli_number_next(&rest, &replica->offset)) {
        return source_fail(feed->source,
                           slice_from("its reply to PSYNC is malformed; import without --follow"));
    }
    if (++replica->snapshots > SNAPSHOTS_MAX) {
        return source_fail(feed->source,
                           slice_from("it drops this replica again and again; raise its "
                                      "client-output-buffer-limit and repl-backlog-size"));
    }
    memcpy(replica->id, id.data, id.size);
    replica->state = REPLICA_SNAPSHOT_HEAD;
    replica->written = 0;
    snapshot_drop(feed);
    if (replica->snapshots > 1) {
        database_set_fill(&feed->stale);
        return true;
    }
    /* Save the snapshot in a temporary file.  If that fails, the import still works, but more
     * slowly, by fetching each key. */
    const char *dir = getenv("TMPDIR");
    (void)signal(SIGXFSZ, SIG_IGN);
    feed->snapshot = open(dir != NULL ? dir : "/var/tmp", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    return true;
}

static bool answer_take(struct feed *feed, struct slice line)
{
    struct replica_feed *replica = &feed->replica;
    struct slice rest = line;
    struct slice word = cli_word_next(&rest);
    struct slice id = cli_word_next(&rest);
    if (slice_equal(word, slice_from("+FULLRESYNC"))) {
        return full_begin(feed, id, rest);
    }
    if (replica->id[0] == '\0') {
        printf("%s takes no replica (%.*s): its keyspace events are followed instead\n",
               feed->source->name, (int)line.size - 1, line.data + 1);
        feed->is_replica = false;
        return true;
    }
    if (!slice_equal(word, slice_from("+CONTINUE"))) {
        return source_fail(feed->source, slice_make(line.data + 1, line.size - 1));
    }
    if (id.size == REPLICA_ID_BYTES) {
        memcpy(replica->id, id.data, id.size);
    }
    replica->state = REPLICA_STREAM;
    return true;
}

/* Parses the line before an RDB transfer: either its size, as in "$1234", or "$EOF:" and the marker
 * that will follow its last byte. */
static bool head_take(struct feed *feed, struct slice line)
{
    struct replica_feed *replica = &feed->replica;
    replica->has_mark = slice_begins(line, "$EOF:") && line.size == 5 + sizeof(replica->mark);
    replica->is_beginning = true;
    replica->state = REPLICA_SNAPSHOT;
    if (replica->has_mark) {
        memcpy(replica->mark, line.data + 5, sizeof(replica->mark));
        return true;
    }
    return (line.data[0] == '$' &&
            text_to_u64(slice_make(line.data + 1, line.size - 1), &replica->left)) ||
           source_fail(feed->source, line);
}

/* Returns the database in which the replication stream starts, from the snapshot's repl-stream-db
 * field.  A source that is itself a replica forwards its master's commands without an initial
 * SELECT. */
static uint32_t database_at_first(struct slice head)
{
    static const char name[] = "\x0erepl-stream-db";
    const char *found = memmem(head.data, head.size, name, sizeof(name) - 1);
    struct buffer room = { 0 };
    struct slice text;
    uint64_t database = 0;
    if (found != NULL) {
        size_t at = (size_t)(found - head.data) + sizeof(name) - 1;
        struct rdb_reader reader = { .rest = { head.data + at, head.size - at } };
        (void)(rdb_take_string(&reader, &room, &text) && text_to_u64(text, &database));
    }
    buffer_free(&room);
    return (uint32_t)database;
}

static void snapshot_take(struct feed *feed)
{
    struct replica_feed *replica = &feed->replica;
    struct slice bytes = unread(feed);
    size_t mark_size = replica->has_mark ? sizeof(replica->mark) : 0;
    const char *mark =
        mark_size > 0 ? memmem(bytes.data, bytes.size, replica->mark, mark_size) : NULL;
    bool is_last = replica->has_mark ? mark != NULL : bytes.size >= replica->left;
    if (!is_last && bytes.size < (replica->is_beginning ? HEAD_BYTES : mark_size)) {
        return;
    }
    bytes.size = mark != NULL ? (size_t)(mark - bytes.data)
                 : is_last    ? replica->left
                              : bytes.size - mark_size;
    if (replica->is_beginning) {
        replica->is_beginning = false;
        replica->database = database_at_first(
            slice_make(bytes.data, bytes.size < HEAD_BYTES ? bytes.size : HEAD_BYTES));
    }
    if (feed->snapshot >= 0 &&
        write(feed->snapshot, bytes.data, bytes.size) != (ssize_t)bytes.size) {
        snapshot_drop(feed);
    }
    replica->left -= replica->has_mark ? 0 : bytes.size;
    feed->conn.link.input_at += bytes.size + (is_last ? mark_size : 0);
    if (is_last) {
        replica->state = REPLICA_STREAM;
        /* The source sends no commands until it has received an ACK. */
        replica_tick(feed);
    }
}

/* ── commands ────────────────────────────────────────────────────────────────────────────────── */

/* Asks the source for the keys of a command (COMMAND GETKEYS), and marks them as changed.  A
 * command without keys may have changed anything, so all databases become stale. */
static bool keys_ask(struct feed *feed, struct cli_command_args *words)
{
    memmove(words->at + 2, words->at, words->count * sizeof(*words->at));
    words->at[0] = slice_from("COMMAND");
    words->at[1] = slice_from("GETKEYS");
    const struct cli_reply *reply = source_try_args(feed->source, words->at, words->count + 2);
    if (reply == NULL) {
        return false;
    }
    if (reply->nodes[0].kind != CLI_ARRAY || reply->count == 1) {
        database_set_fill(&feed->stale);
    }
    for (uint32_t i = 1; i < reply->count; i++) {
        feed_note(feed, feed->replica.database, cli_text(reply, i));
    }
    return true;
}

/* Marks the keys of a replicated command as changed.  Returns false if minidb does not know it as a
 * data command with keys. */
static bool keys_note(struct feed *feed, uint32_t argc, const struct slice *argv)
{
    const struct command *command = command_resolve(argc, argv);
    if (command == NULL || command_container(command)->opcode == 0 ||
        command_check(command, argc, argv) != COMMAND_FITS ||
        command_first_key(command, argc, argv) == NULL) {
        return false;
    }
    for (struct key_walk walk = { 0 }; command_key_next(command, argc, argv, &walk);) {
        feed_note(feed, feed->replica.database, argv[walk.at]);
    }
    bool is_move = command->id == COMMAND_ID_move;
    for (uint32_t i = 2; (is_move || command->id == COMMAND_ID_copy) && i < argc; i++) {
        uint64_t database = 0;
        if ((is_move || slice_equal_nocase(argv[i - 1], "db")) && text_to_u64(argv[i], &database)) {
            feed_note(feed, (uint32_t)database, argv[is_move ? 1 : 2]);
        }
    }
    return true;
}

static bool command_take(struct feed *feed, struct cli_command_args *words)
{
    const struct slice *argv = words->at;
    uint64_t numbers[2] = { 0 };
    if (keys_note(feed, words->count, argv)) {
        return true;
    }
    if (slice_equal_nocase(argv[0], "select") && words->count == 2 &&
        text_to_u64(argv[1], &numbers[0])) {
        feed->replica.database = (uint32_t)numbers[0];
    } else if (slice_equal_nocase(argv[0], "swapdb") && words->count == 3 &&
               text_to_u64(argv[1], &numbers[0]) && text_to_u64(argv[2], &numbers[1])) {
        database_set_add(&feed->stale, numbers[0]);
        database_set_add(&feed->stale, numbers[1]);
    } else if (slice_equal_nocase(argv[0], "flushdb")) {
        database_set_add(&feed->stale, feed->replica.database);
    } else if (cli_word_is_one_of(argv[0], "eval evalsha")) {
        /* Redis before 7.0 replicates scripts verbatim, and a script may not declare all its
         * keys. */
        feed_distrust(feed, "it replicates scripts, and not their effects");
        return (words->count > 2 && slice_equal(argv[2], slice_from("0"))) || keys_ask(feed, words);
    } else if (!cli_word_is_one_of(argv[0],
                                   "multi exec ping replconf publish spublish script function")) {
        return keys_ask(feed, words);
    }
    return true;
}

static bool commands_take(struct feed *feed)
{
    struct replica_feed *replica = &feed->replica;
    struct client_link *link = &feed->conn.link;
    while (link->input_at < link->input.size) {
        size_t before = link->input_at;
        enum cli_parse result = client_link_next(link);
        replica->partial += link->input_at - before;
        if (result == CLI_PARSE_MORE) {
            break;
        }
        if (result == CLI_PARSE_BAD ||
            !cli_command_args_take(&replica->words, &link->parser.reply)) {
            return source_fail(
                feed->source,
                slice_from("its replication stream is malformed; import without --follow"));
        }
        if (!command_take(feed, &replica->words)) {
            return false;
        }
        replica->offset += replica->partial;
        replica->partial = 0;
    }
    return true;
}

bool replica_take(struct feed *feed)
{
    struct replica_feed *replica = &feed->replica;
    struct slice line;
    if (replica->state == REPLICA_ASKED && line_take(feed, &line) && !answer_take(feed, line)) {
        return false;
    }
    if (replica->state == REPLICA_SNAPSHOT_HEAD && line_take(feed, &line) &&
        !head_take(feed, line)) {
        return false;
    }
    if (replica->state == REPLICA_SNAPSHOT) {
        snapshot_take(feed);
    }
    return replica->state != REPLICA_STREAM || commands_take(feed);
}
