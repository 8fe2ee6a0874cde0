/*
 * cli_source_servers.c — see cli_source_servers.h.
 */
#include "cli/import/cli_source_servers.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/text.h"

#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { WORDS_MAX = 4, NODE_WORDS_BEFORE_SLOTS = 8 };

/* ── requests ────────────────────────────────────────────────────────────────────────────────── */

bool source_fail(struct source *source, struct slice why)
{
    bool needs_login = slice_begins(why, "NOAUTH ");
    return cli_fail(&source->import->error, "%s: %.*s%s", source->name, (int)why.size, why.data,
                    needs_login ? " Put its password into MINIDB_SOURCE_PASSWORD." : "");
}

static bool lost(struct source *source)
{
    return cli_fail(&source->import->error, "%s", source->conn.error);
}

static bool is_error(const struct cli_reply *reply)
{
    return reply->nodes[0].kind == CLI_ERROR;
}

/* Stores the INFO reply that has just arrived on the connection.  Fails if the run_id shows that
 * the server has restarted. */
static bool info_take(struct source *source)
{
    const struct cli_reply *reply = &source->conn.link.parser.reply;
    if (is_error(reply)) {
        return source_fail(source, cli_text(reply, 0));
    }
    source->info.size = 0;
    buffer_append_byte(&source->info, '\n');
    buffer_append_slice(&source->info, cli_text(reply, 0));
    buffer_append_byte(&source->info, '\0');
    uint64_t run = hash_key(source_field(source, "run_id"), 0);
    bool is_same = source->run == 0 || source->run == run;
    source->run = run;
    return is_same ||
           source_fail(source, slice_from("it has restarted meanwhile, and may lack keys"));
}

bool source_ready(struct source *source)
{
    if (!client_link_is_gone(&source->conn.link)) {
        return true;
    }
    struct slice ask = slice_from("INFO");
    bool is_answered =
        cli_conn_open(&source->conn) == 0 && cli_conn_command(&source->conn, &ask, 1) == 0;
    return is_answered ? info_take(source) : lost(source);
}

const struct cli_reply *source_try_args(struct source *source, const struct slice *args,
                                        uint32_t count)
{
    for (uint32_t tries = 0; tries < 2 && source_ready(source); tries++) {
        if (cli_conn_command(&source->conn, args, count) == 0) {
            return &source->conn.link.parser.reply;
        }
    }
    (void)lost(source);
    return NULL;
}

const struct cli_reply *source_try(struct source *source, const char *words)
{
    struct slice args[WORDS_MAX];
    uint32_t count = 0;
    for (struct slice rest = slice_from(words); rest.size > 0 && count < WORDS_MAX;) {
        args[count++] = cli_word_next(&rest);
    }
    return source_try_args(source, args, count);
}

const struct cli_reply *source_ask(struct source *source, const struct slice *args, uint32_t count)
{
    const struct cli_reply *reply = source_try_args(source, args, count);
    return reply == NULL || !is_error(reply) || source_fail(source, cli_text(reply, 0)) ? reply
                                                                                        : NULL;
}

static bool database_select(struct source *source, uint32_t database, bool may_refuse)
{
    char number[TEXT_I64_BYTES_MAX];
    struct slice args[2] = { slice_from("SELECT") };
    args[1] = slice_make(number, text_from_u64(database, number));
    if (source->conn.database == database) {
        return true;
    }
    const struct cli_reply *reply = source_try_args(source, args, 2);
    if (reply == NULL) {
        return false;
    }
    if (is_error(reply)) {
        struct slice why = cli_text(reply, 0);
        return (may_refuse && !cli_error_is_transient(why)) || source_fail(source, why);
    }
    source->conn.database = database;
    return true;
}

bool source_select(struct source *source, uint32_t database)
{
    return database_select(source, database, /* may_refuse= */ false);
}

bool source_try_select(struct source *source, uint32_t database)
{
    return database_select(source, database, /* may_refuse= */ true);
}

/* ── querying a source server ────────────────────────────────────────────────────────────────── */

struct slice source_field(const struct source *source, const char *name)
{
    return cli_info_field(buffer_slice(&source->info), name);
}

static bool field_is(const struct source *source, const char *name, const char *value)
{
    return slice_equal(source_field(source, name), slice_from(value));
}

/* Parses INFO lines such as "db3:keys=17,expires=0,avg_ttl=0", which come in ascending order of the
 * database. */
bool source_database(const struct source *source, uint32_t *database, uint64_t *out_keys)
{
    for (const char *at = strstr(source->info.data, "\ndb"); at != NULL;
         at = strstr(at + 1, "\ndb")) {
        char *end = NULL;
        unsigned long number = strtoul(at + strlen("\ndb"), &end, 10);
        if (strncmp(end, ":keys=", strlen(":keys=")) == 0 && number >= *database &&
            number < UINT32_MAX) {
            *database = (uint32_t)number;
            *out_keys = strtoull(end + strlen(":keys="), NULL, 10);
            return true;
        }
    }
    return false;
}

uint64_t source_lasting_keys(const struct source *source, uint32_t database)
{
    char name[16];
    (void)snprintf(name, sizeof(name), "db%u", database);
    struct slice line = source_field(source, name);
    if (!slice_begins(line, "keys=")) {
        return 0;
    }
    char *end = NULL;
    uint64_t keys = strtoull(line.data + strlen("keys="), &end, 10);
    bool tells = strncmp(end, ",expires=", strlen(",expires=")) == 0;
    return keys - (tells ? strtoull(end + strlen(",expires="), NULL, 10) : 0);
}

static const char *doubt_of(const struct source *source)
{
    if (strstr(source->info.data, "\n# Keyspace") == NULL) {
        return "its INFO has no keyspace; name the server itself, not a Sentinel or a proxy";
    }
    if (field_is(source, "loading", "1") || field_is(source, "async_loading", "1")) {
        return "it is loading its keys; wait until it has finished";
    }
    if (field_is(source, "master_link_status", "down")) {
        return "it is a replica without its master, so its keys may be old or missing; name the "
               "master, or make it one (REPLICAOF NO ONE)";
    }
    return NULL;
}

/* Reads the server's clock from INFO or, before Redis 6.2, with TIME.  *out_ms is 0 if the server
 * does not reveal it. */
static bool time_ask(struct source *source, uint64_t *out_ms)
{
    uint64_t seconds = 0;
    uint64_t micros = 0;
    if (!text_to_u64(source_field(source, "server_time_usec"), &micros)) {
        const struct cli_reply *reply = source_try(source, "TIME");
        if (reply == NULL) {
            return false;
        }
        if (reply->count != 3 || !text_to_u64(cli_text(reply, 1), &seconds) ||
            !text_to_u64(cli_text(reply, 2), &micros)) {
            seconds = micros = 0;
        }
    }
    *out_ms = seconds * 1000 + micros / 1000;
    return true;
}

/* Fails if the source's clock differs from ours, which judges its expiry times.  The source read
 * its clock between `asked_ms` and now, so a slow reply does not count as skew. */
static bool clock_check(struct source *source, uint64_t asked_ms)
{
    uint64_t its_ms = 0;
    if (!time_ask(source, &its_ms)) {
        return false;
    }
    uint64_t now_ms = cli_wall_ms();
    bool is_ahead = its_ms > now_ms + LOAD_SLACK_MS;
    if (its_ms == 0 || (!is_ahead && its_ms + LOAD_SLACK_MS >= asked_ms)) {
        return true;
    }
    return cli_fail(&source->import->error,
                    "%s: its clock is %" PRIu64 " s %s this machine's, so keys would expire at the "
                    "wrong time; set the clocks",
                    source->name, (is_ahead ? its_ms - now_ms : asked_ms - its_ms) / 1000,
                    is_ahead ? "ahead of" : "behind");
}

bool source_note_functions(struct source *source)
{
    struct cli_catalog *catalog = &source->import->catalog;
    const struct cli_reply *reply = source_try(source, "FUNCTION LIST WITHCODE");
    if (reply == NULL) {
        return false;
    }
    if (reply->nodes[0].kind != CLI_ARRAY) {
        /* The server has no FUNCTION command, or refuses to list its libraries. */
        struct slice count = source_field(source, "number_of_libraries");
        catalog->has_untold |= count.size > 0 && !slice_equal(count, slice_from("0"));
        return true;
    }
    for (uint32_t at = 1; at < reply->count; at = reply->nodes[at].end) {
        uint32_t code = cli_map_find(reply, at, "library_code");
        catalog->has_untold |= code == 0;
        if (code != 0) {
            cli_catalog_add(catalog, cli_text(reply, code));
        }
    }
    return true;
}

/* ── a cluster ───────────────────────────────────────────────────────────────────────────────── */

/* A parsed line of CLUSTER NODES.  The line has the name, an address such as
 * 10.0.0.7:6379@16379,host, the flags, five more fields, and then the slots. */
struct node_line {
    struct slice name, address, slots;
    /* This is empty unless the node announces a host name. */
    struct slice host_name;
    bool is_myself;
};

static bool has(struct slice text, const char *word)
{
    return text.size > 0 && memmem(text.data, text.size, word, strlen(word)) != NULL;
}

/* Takes the text before the next `separator` off the front of *rest, and drops the separator. */
static struct slice field_next(struct slice *rest, char separator)
{
    const char *end = rest->size > 0 ? memchr(rest->data, separator, rest->size) : NULL;
    struct slice field =
        slice_make(rest->data, end != NULL ? (size_t)(end - rest->data) : rest->size);
    *rest = end != NULL ? slice_make(end + 1, rest->size - field.size - 1) : slice_make("", 0);
    return field;
}

static bool line_next(struct slice *rest, struct node_line *out)
{
    struct slice line;
    if (!cli_line_next(rest, &line)) {
        return false;
    }
    out->name = cli_word_next(&line);
    out->address = cli_word_next(&line);
    out->is_myself = has(cli_word_next(&line), "myself");
    for (uint32_t i = 3; i < NODE_WORDS_BEFORE_SLOTS; i++) {
        (void)cli_word_next(&line);
    }
    out->slots = line;
    struct slice fields = out->address;
    struct slice ports = field_next(&fields, ',');
    out->address = field_next(&ports, '@');
    out->host_name = field_next(&fields, ',');
    /* Fields such as "shard-id=..." may follow the host name, or stand in its place. */
    out->host_name.size = has(out->host_name, "=") ? 0 : out->host_name.size;
    return true;
}

/* Records the source's slots from a list of ranges such as "0-5460 7000". */
static void slots_take(struct source *source, struct slice slots)
{
    source->slots_count = 0;
    while (slots.size > 0) {
        struct slice range = cli_word_next(&slots);
        const char *dash = memchr(range.data, '-', range.size);
        size_t size = dash != NULL ? (size_t)(dash - range.data) : range.size;
        uint64_t first = 0;
        uint64_t last = 0;
        bool is_good = text_to_u64(slice_make(range.data, size), &first);
        last = first;
        is_good = is_good &&
                  (dash == NULL || text_to_u64(slice_make(dash + 1, range.size - size - 1), &last));
        for (uint64_t slot = first; is_good && slot <= last && last < SLOTS_COUNT; slot++) {
            source->slot_bits[slot / 8] |= (uint8_t)(1u << slot % 8);
            source->slots_count += 1;
        }
    }
}

bool source_has_slot(const struct source *source, struct slice key)
{
    uint16_t slot = hash_slot(key);
    return source->slots == 0 || (source->slot_bits[slot / 8] >> slot % 8 & 1) != 0;
}

static bool nodes_ask(struct source *source, struct slice *out)
{
    const struct slice args[2] = { slice_from("CLUSTER"), slice_from("NODES") };
    const struct cli_reply *reply = source_ask(source, args, 2);
    *out = reply != NULL ? cli_text(reply, 0) : slice_make("", 0);
    return reply != NULL;
}

/* Reads the source's slots from its own line of CLUSTER NODES, because only a node itself knows
 * them for certain.  Fails if they are moving or have changed. */
static bool slots_check(struct source *source)
{
    struct slice rest;
    struct node_line line = { 0 };
    if (!nodes_ask(source, &rest)) {
        return false;
    }
    while (line_next(&rest, &line) && !line.is_myself) {
    }
    uint64_t slots = hash_key(line.slots, hash_key(line.name, 0));
    if (!line.is_myself || has(line.slots, "[") || (source->slots != 0 && source->slots != slots)) {
        return source_fail(
            source,
            slice_from(
                "slots of its cluster are moving, or have moved; wait until resharding has ended"));
    }
    source->slots = slots;
    slots_take(source, line.slots);
    return true;
}

static bool is_clustered(const struct source *source)
{
    return field_is(source, "cluster_enabled", "1");
}

bool source_check(struct source *source)
{
    uint64_t asked_ms = cli_wall_ms();
    if (source_try(source, "INFO") == NULL || !info_take(source)) {
        return false;
    }
    const char *doubt = doubt_of(source);
    if (doubt != NULL) {
        return source_fail(source, slice_from(doubt));
    }
    return clock_check(source, asked_ms) && (source->slots == 0 || slots_check(source));
}

/* ── all source servers ──────────────────────────────────────────────────────────────────────── */

void source_conn_init(struct cli_conn *conn, const struct cli_move_options *options,
                      const struct client_node *node)
{
    cli_conn_init(conn);
    cli_conn_target(conn, slice_from(node->host), node->port);
    cli_conn_login(conn, options->source_user, options->source_password);
    conn->password_file = options->source_password_file;
    conn->wants_resp3 = false;
    conn->link.tls = options->source_tls;
}

static bool source_open(struct source *source, struct import *import,
                        const struct client_node *node)
{
    const struct slice args[2] = { slice_from("PEXPIRETIME"), slice_from("") };
    *source = (struct source){ .import = import };
    source_conn_init(&source->conn, import->options, node);
    cli_conn_name(&source->conn, source->name, sizeof(source->name));
    const struct cli_reply *reply = source_check(source) ? source_try_args(source, args, 2) : NULL;
    source->says_when =
        reply != NULL && (!is_error(reply) || slice_begins(cli_text(reply, 0), "MOVED "));
    return reply != NULL;
}

static void source_free(struct source *source)
{
    cli_conn_deinit(&source->conn);
    buffer_free(&source->info);
}

static int name_order(const void *a, const void *b)
{
    return strcmp(((const struct source *)a)->name, ((const struct source *)b)->name);
}

/* Lists the addresses of another master in the order in which to try them, and returns their count.
 * Its host name comes first if the user has dialled a name over TLS, because certificates then
 * often have only names. */
static uint32_t addresses_list(const struct source *named, const struct node_line *line,
                               struct client_node out[2])
{
    struct in6_addr bytes;
    const struct cli_conn *conn = &named->conn;
    bool prefers_name = conn->link.tls != NULL && inet_pton(AF_INET, conn->host, &bytes) != 1 &&
                        inet_pton(AF_INET6, conn->host, &bytes) != 1;
    struct slice ip;
    uint16_t port = 0;
    if (!cli_address_split(line->address, &ip, &port) || port == 0) {
        return 0;
    }
    const struct slice hosts[2] = { prefers_name ? line->host_name : ip,
                                    prefers_name ? ip : line->host_name };
    uint32_t count = 0;
    for (size_t i = 0; i < ARRAY_COUNT(hosts); i++) {
        if (hosts[i].size > 0 && hosts[i].size < sizeof(out->host)) {
            out[count] = (struct client_node){ .port = port };
            memcpy(out[count++].host, hosts[i].data, hosts[i].size);
        }
    }
    return count;
}

/* Chooses the address at which another master answers.  If neither does, the error explains
 * both. */
static bool master_find(struct source *named, const struct node_line *line, struct client_node *out)
{
    struct client_node nodes[2];
    uint32_t count = addresses_list(named, line, nodes);
    if (count == 0) {
        return source_fail(
            named,
            slice_from("it has no address for a master of its cluster; check CLUSTER NODES there"));
    }
    struct buffer errors = { 0 };
    bool is_found = count == 1;
    *out = nodes[0];
    for (uint32_t i = 0; i < count && !is_found; i++) {
        struct cli_conn conn;
        *out = nodes[i];
        source_conn_init(&conn, named->import->options, out);
        int result = cli_conn_open(&conn);
        /* A refused login would be refused at the other address too. */
        is_found = result == 0 || result == -EACCES;
        buffer_printf(&errors, "%s%s", i > 0 ? "; " : "", conn.error);
        cli_conn_deinit(&conn);
    }
    is_found = is_found || cli_fail(&named->import->error, "%.*s", (int)errors.size, errors.data);
    buffer_free(&errors);
    return is_found;
}

static bool masters_open(struct sources *sources, struct source *named,
                         const struct client_node *named_node)
{
    struct slice rest;
    uint32_t slots = 0;
    if (!nodes_ask(named, &rest)) {
        return false;
    }
    for (struct node_line line; line_next(&rest, &line);) {
        struct client_node node = *named_node;
        if (line.slots.size == 0) {
            continue;
        }
        if (!line.is_myself && !master_find(named, &line, &node)) {
            return false;
        }
        sources->all = mem_realloc(sources->all, (sources->count + 1) * sizeof(*sources->all));
        struct source *source = &sources->all[sources->count++];
        if (!source_open(source, named->import, &node) || !slots_check(source)) {
            return false;
        }
        if (source->slots != hash_key(line.slots, hash_key(line.name, 0))) {
            return source_fail(
                source,
                slice_from(
                    "it is not the master that its cluster names; check CLUSTER NODES there"));
        }
        slots += source->slots_count;
    }
    if (slots != SLOTS_COUNT) {
        return cli_fail(&named->import->error,
                        "%s: the masters of its cluster have %u of %d slots; --one-node takes "
                        "what one of them has",
                        named->name, slots, SLOTS_COUNT);
    }
    qsort(sources->all, sources->count, sizeof(*sources->all), name_order);
    return true;
}

bool sources_open(struct sources *sources, struct import *import)
{
    struct client_node node;
    struct source named;
    *sources = (struct sources){ 0 };
    if (!client_node_parse(slice_from(import->from), 0, &node)) {
        return cli_fail(&import->error, "%s: not an address; write HOST:PORT", import->from);
    }
    bool is_good = source_open(&named, import, &node);
    /* On its port for Redis Cluster clients (slot-port), a minidb node lists the keys that
     * --together places regardless of their slot, but answers MOVED when they are fetched. */
    if (is_good && is_clustered(&named) && source_field(&named, "families").size > 0 &&
        !field_is(&named, "families", "0")) {
        is_good =
            cli_fail(&import->error,
                     "%s: this is the slot port of a cluster with --together; name its plain port",
                     named.name);
    }
    if (is_good && is_clustered(&named) && !import->options->is_one_node) {
        is_good = masters_open(sources, &named, &node);
        source_free(&named);
        return is_good;
    }
    sources->all = memcpy(mem_alloc(sizeof(named)), &named, sizeof(named));
    sources->count = 1;
    return is_good;
}

void sources_free(struct sources *sources)
{
    for (uint32_t i = 0; i < sources->count; i++) {
        source_free(&sources->all[i]);
    }
    mem_free(sources->all);
}

uint64_t sources_stamp(const struct sources *sources)
{
    uint64_t stamp = 0;
    for (uint32_t i = 0; i < sources->count; i++) {
        const uint64_t numbers[] = { sources->all[i].run, sources->all[i].slots };
        stamp = hash_bytes(numbers, sizeof(numbers), stamp);
    }
    return stamp;
}
