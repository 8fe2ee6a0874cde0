/*
 * cli_table.c — replies that are tables, with aligned columns.
 *
 *   a list of maps with the same keys      a row each, the keys as heading
 *   NODES                                  the columns that matter; what is unusual stands below
 *   SHARDS                                 a row for each group, where groups have many partitions
 *   SLOWLOG GET, LATENCY LATEST            a row an entry, headings known here
 *   a map that a command of ours returned  two columns; a map inside is a section, a map of alike
 *                                          maps is a table of its own below
 *   TOPCLIENTS                             a table of users, and one of clients
 *   any of these with ON ALL               lists become one table, whose first column is the node;
 *                                          other tables stand under the names of their nodes
 *
 * Values are shown as they are but for line breaks and other control characters, and cut where a
 * column would become too wide (--raw and --json show all of it).
 */
#include "base/array.h"
#include "base/compiler.h"
#include "base/text.h"
#include "cli/cli_conn.h"
#include "cli/shell/cli_print.h"

#include <stdio.h>
#include <time.h>

enum { COLUMNS_MAX = 32, CELL_COLUMNS_MAX = 60, SENTENCE_COLUMNS_MAX = 300 };
enum { ROWS_MAX = 100000, NODES_WIDTH = 100 };
enum { FEW_NODES = 16, NAMED_MAX = 5 };

struct cell {
    uint32_t at, size; /* in table.text */
    uint32_t width;    /* columns of the terminal */
    bool is_number;
};

struct table {
    struct buffer text;
    struct cell *cells; /* owned: the heading, then row after row */
    uint32_t columns, count, capacity;
    /* The last column may hold a sentence, which must not lose its end. */
    bool has_sentences;
};

/* ── cells ───────────────────────────────────────────────────────────────────────────────────── */

/* Copies one line of printable text, at most `width_max` characters. */
static uint32_t cell_copy(struct buffer *out, struct slice text, uint32_t width_max)
{
    uint32_t width = 0;
    for (size_t i = 0; i < text.size; i++) {
        unsigned char byte = (unsigned char)text.data[i];
        bool continues = (byte & 0xC0) == 0x80;
        if (!continues && width == width_max) {
            buffer_append_text(out, "...");
            return width + 3;
        }
        buffer_append_byte(out, byte < ' ' || byte == 0x7F ? '.' : (char)byte);
        width += continues ? 0 : 1;
    }
    return width;
}

static void cell_add(struct table *table, struct slice text, bool is_number)
{
    ARRAY_RESERVE(table->cells, table->count, table->capacity, 64);
    struct cell *cell = &table->cells[table->count++];
    cell->at = (uint32_t)table->text.size;
    cell->width = cell_copy(&table->text, text,
                            table->has_sentences ? SENTENCE_COLUMNS_MAX : CELL_COLUMNS_MAX);
    cell->size = (uint32_t)table->text.size - cell->at;
    cell->is_number = is_number;
}

/* Of a list of maps the first value of each, which names it. */
static void names_print(struct buffer *out, const struct cli_reply *reply, uint32_t node)
{
    for (uint32_t at = node + 1; at < reply->nodes[node].end; at = reply->nodes[at].end) {
        buffer_append_text(out, at > node + 1 ? " " : "");
        bool is_map = reply->nodes[at].kind == CLI_MAP && reply->nodes[at].count > 0;
        cli_print_cell(out, reply, is_map ? reply->nodes[at + 1].end : at);
    }
}

static void node_cell_add(struct table *table, const struct cli_reply *reply, uint32_t node)
{
    enum cli_kind kind = reply->nodes[node].kind;
    struct buffer text = { 0 };
    if (kind == CLI_ARRAY && reply->nodes[node].count > 0 &&
        reply->nodes[node + 1].kind == CLI_MAP) {
        names_print(&text, reply, node);
    } else {
        cli_print_cell(&text, reply, node);
    }
    cell_add(table, buffer_slice(&text), kind == CLI_INTEGER || kind == CLI_DOUBLE);
    buffer_free(&text);
}

static void heading_add(struct table *table, const char *text)
{
    cell_add(table, slice_from(text), /* is_number= */ false);
}

/* ── layout ──────────────────────────────────────────────────────────────────────────────────── */

static void cell_print(struct buffer *out, const struct table *table, uint32_t index,
                       uint32_t width, bool to_right)
{
    const struct cell *cell = &table->cells[index];
    bool is_last = index % table->columns == table->columns - 1;
    int pad = (int)(width - cell->width);
    if (to_right) {
        buffer_printf(out, "%*s", pad, "");
    }
    if (cell->size > 0) {
        buffer_append(out, table->text.data + cell->at, cell->size);
    }
    if (!to_right && !is_last) {
        buffer_printf(out, "%*s", pad, "");
    }
    buffer_append_text(out, is_last ? "\n" : "  ");
}

static void table_print(struct buffer *out, const struct table *table)
{
    if (table->columns == 0) {
        return;
    }
    uint32_t widths[COLUMNS_MAX] = { 0 };
    bool numbers[COLUMNS_MAX];
    for (uint32_t i = 0; i < table->columns; i++) {
        numbers[i] = table->count > table->columns;
    }
    for (uint32_t i = 0; i < table->count; i++) {
        uint32_t column = i % table->columns;
        const struct cell *cell = &table->cells[i];
        widths[column] = cell->width > widths[column] ? cell->width : widths[column];
        numbers[column] = numbers[column] && (i < table->columns || cell->is_number);
    }
    for (uint32_t i = 0; i < table->count; i++) {
        uint32_t column = i % table->columns;
        cell_print(out, table, i, widths[column], numbers[column]);
    }
}

static void table_free(struct table *table)
{
    buffer_free(&table->text);
    mem_free(table->cells);
}

/* ── a list of maps ──────────────────────────────────────────────────────────────────────────── */

static bool keys_equal(const struct cli_reply *reply, uint32_t a, uint32_t b)
{
    if (reply->nodes[a].kind != CLI_MAP || reply->nodes[b].kind != CLI_MAP ||
        reply->nodes[a].count != reply->nodes[b].count) {
        return false;
    }
    uint32_t in_a = a + 1;
    uint32_t in_b = b + 1;
    for (uint32_t i = 0; i < reply->nodes[a].count; i++) {
        bool is_key = i % 2 == 0;
        bool is_deep = cli_is_aggregate(&reply->nodes[in_b]) && reply->nodes[in_b].count > 0 &&
                       (is_key || reply->nodes[in_b].kind == CLI_MAP);
        if (is_deep || (is_key && !slice_equal(cli_text(reply, in_a), cli_text(reply, in_b)))) {
            return false;
        }
        in_a = reply->nodes[in_a].end;
        in_b = reply->nodes[in_b].end;
    }
    return true;
}

static bool is_list_of_maps(const struct cli_reply *reply)
{
    const struct cli_node *root = &reply->nodes[0];
    if (root->kind != CLI_ARRAY || root->count == 0 || root->count > ROWS_MAX) {
        return false;
    }
    uint32_t columns = reply->nodes[1].count / 2;
    bool is_table = reply->nodes[1].kind == CLI_MAP && columns > 0 && columns < COLUMNS_MAX;
    for (uint32_t at = 1; at < root->end && is_table; at = reply->nodes[at].end) {
        is_table = keys_equal(reply, 1, at);
    }
    return is_table;
}

/* The keys (part 0) or the values (part 1) of the map at `node` as a row. */
static void map_row_add(struct table *table, const struct cli_reply *reply, uint32_t node,
                        uint32_t part)
{
    uint32_t at = node + 1;
    for (uint32_t i = 0; i < reply->nodes[node].count; i++) {
        if (i % 2 == part) {
            node_cell_add(table, reply, at);
        }
        at = reply->nodes[at].end;
    }
}

/* Makes the heading if there is none yet.  With a `node`, its name is the first column. */
static void map_rows_add(struct table *table, const struct cli_reply *reply,
                         const struct slice *node)
{
    if (table->count == 0) {
        table->columns = reply->nodes[1].count / 2 + (node != NULL);
        if (node != NULL) {
            heading_add(table, "node");
        }
        map_row_add(table, reply, 1, 0);
    }
    for (uint32_t at = 1; at < reply->nodes[0].end; at = reply->nodes[at].end) {
        if (node != NULL) {
            cell_add(table, *node, /* is_number= */ false);
        }
        map_row_add(table, reply, at, 1);
    }
}

static void list_of_maps_print(struct buffer *out, const struct cli_reply *reply)
{
    struct table table = { 0 };
    map_rows_add(&table, reply, /* node= */ NULL);
    table_print(out, &table);
    table_free(&table);
}

/* ── NODES ───────────────────────────────────────────────────────────────────────────────────── */

static void amount_add(struct table *table, int64_t number, const char *unit)
{
    char text[32] = "-";
    if (number > 0) {
        (void)snprintf(text, sizeof(text), "%lld%s", (long long)number, unit);
    }
    cell_add(table, slice_from(text), /* is_number= */ true);
}

static void node_row_add(struct table *table, const struct cli_reply *reply, uint32_t map)
{
    struct buffer name = { 0 };
    buffer_append_slice(&name, cli_field(reply, map, "id"));
    buffer_append_text(&name, cli_field_or(reply, map, "self", 0) != 0 ? "*" : "");
    cell_add(table, buffer_slice(&name), /* is_number= */ false);
    buffer_free(&name);
    cell_add(table, cli_field(reply, map, "address"), /* is_number= */ false);
    cell_add(table, cli_field(reply, map, "state"), /* is_number= */ false);
    cell_add(table, cli_field(reply, map, "role"), /* is_number= */ false);
    cell_add(table, cli_field(reply, map, "partitions_led"), /* is_number= */ true);
    cell_add(table, cli_field(reply, map, "partitions_held"), /* is_number= */ true);
    amount_add(table, cli_field_or(reply, map, "maxmemory_percent", 0), "%");
    struct slice program = cli_field(reply, map, "program");
    cell_add(table, program.size > 0 ? program : cli_field(reply, map, "version"), false);
    int64_t up = cli_field_or(reply, map, "uptime_seconds", 0);
    int64_t unit = up >= 86400 ? 86400 : up >= 3600 ? 3600 : up >= 60 ? 60 : 1;
    amount_add(table, up / unit, unit == 86400 ? "d" : unit == 3600 ? "h" : unit == 60 ? "m" : "s");
}

/* Where long names make the table too wide, addresses lose their beginning. */
static void addresses_fit(struct table *table)
{
    enum { ADDRESS = 1, ADDRESS_WIDTH_MIN = 12 };
    uint32_t others = 0;
    for (uint32_t column = 0; column < table->columns; column++) {
        uint32_t width = 0;
        for (uint32_t i = column; i < table->count && column != ADDRESS; i += table->columns) {
            width = table->cells[i].width + 2 > width ? table->cells[i].width + 2 : width;
        }
        others += width;
    }
    uint32_t room =
        others + ADDRESS_WIDTH_MIN < NODES_WIDTH ? NODES_WIDTH - others : ADDRESS_WIDTH_MIN;
    for (uint32_t i = ADDRESS; i < table->count; i += table->columns) {
        struct cell *cell = &table->cells[i];
        if (cell->width > room) {
            cell->at += cell->size - room;
            cell->size = cell->width = room;
            memset(table->text.data + cell->at, '.', 3);
        }
    }
}

/* Then zones are a column, and a summary stands last, where it stays on the screen. */
static bool are_many(const struct cli_reply *reply)
{
    return reply->nodes[0].count > FEW_NODES;
}

static bool is_in_zone(const struct cli_reply *reply, uint32_t map, struct slice zone)
{
    return slice_equal(cli_field(reply, map, "zone"), zone);
}

/* "zone a: 67 nodes, 2 not ALIVE: n4 n9" */
static void zone_print(struct buffer *out, const struct cli_reply *reply, struct slice zone)
{
    struct buffer names = { 0 };
    uint32_t count = 0;
    uint32_t missed = 0;
    for (uint32_t at = 1; at < reply->nodes[0].end; at = reply->nodes[at].end) {
        if (!is_in_zone(reply, at, zone)) {
            continue;
        }
        count++;
        if (!slice_equal_nocase(cli_field(reply, at, "state"), "ALIVE") && ++missed <= NAMED_MAX) {
            buffer_append_byte(&names, ' ');
            (void)cell_copy(&names, cli_field(reply, at, "id"), CELL_COLUMNS_MAX);
        }
    }
    if (zone.size > 0) {
        buffer_append_text(out, "zone ");
        (void)cell_copy(out, zone, CELL_COLUMNS_MAX);
        buffer_append_text(out, ": ");
    }
    buffer_printf(out, "%u node%s, ", count, count == 1 ? "" : "s");
    if (missed == 0) {
        buffer_append_text(out, "all ALIVE\n");
    } else {
        buffer_printf(out, "%u not ALIVE:%.*s%s\n", missed, (int)names.size, names.data,
                      missed > NAMED_MAX ? " ..." : "");
    }
    buffer_free(&names);
}

static void zones_print(struct buffer *out, const struct cli_reply *reply)
{
    for (uint32_t at = 1; at < reply->nodes[0].end; at = reply->nodes[at].end) {
        uint32_t first = 1;
        while (!is_in_zone(reply, first, cli_field(reply, at, "zone"))) {
            first = reply->nodes[first].end;
        }
        if (first == at) {
            zone_print(out, reply, cli_field(reply, at, "zone"));
        }
    }
}

/* A line with the fields of the node that do not have their usual value, if there are any. */
static void node_notes_print(struct buffer *out, const struct cli_reply *reply, uint32_t map)
{
    static const char *const usual[][2] = {
        { "membership", "ACTIVE" }, { "disk", "OK" },      { "no_majority_since", "" },
        { "replicas_stuck", "0" },  { "faults", "false" }, { "zone", "" },
        { "weight", "1" },          { "relayed_by", "" },  { "behind_bytes", "0" },
        { "not_gaining", "false" },
    };
    struct buffer value = { 0 };
    size_t line = out->size;
    for (size_t i = 0; i < ARRAY_COUNT(usual); i++) {
        uint32_t at = cli_map_find(reply, map, usual[i][0]);
        value.size = 0;
        if (at != 0 && !(are_many(reply) && strcmp(usual[i][0], "zone") == 0)) {
            cli_print_cell(&value, reply, at);
        }
        if (value.size == 0 || slice_equal_nocase(buffer_slice(&value), usual[i][1])) {
            continue;
        }
        if (out->size > line &&
            out->size - line + strlen(usual[i][0]) + value.size + 2 > NODES_WIDTH) {
            buffer_append_byte(out, '\n');
            line = out->size;
        }
        if (out->size == line) {
            (void)cell_copy(out, cli_field(reply, map, "id"), CELL_COLUMNS_MAX);
            buffer_append_byte(out, ':');
        }
        buffer_printf(out, " %s=", usual[i][0]);
        (void)cell_copy(out, buffer_slice(&value), CELL_COLUMNS_MAX);
    }
    buffer_append_text(out, out->size > line ? "\n" : "");
    buffer_free(&value);
}

static void nodes_print(struct buffer *out, const struct cli_reply *reply)
{
    static const char *const headings[] = { "id",    "address", "state",   "role", "leads",
                                            "holds", "memory",  "version", "up",   "zone" };
    struct table table = { .columns = (uint32_t)ARRAY_COUNT(headings) - (are_many(reply) ? 0 : 1) };
    for (uint32_t i = 0; i < table.columns; i++) {
        heading_add(&table, headings[i]);
    }
    for (uint32_t at = 1; at < reply->nodes[0].end; at = reply->nodes[at].end) {
        node_row_add(&table, reply, at);
        if (are_many(reply)) {
            cell_add(&table, cli_field(reply, at, "zone"), /* is_number= */ false);
        }
    }
    addresses_fit(&table);
    table_print(out, &table);
    table_free(&table);
    for (uint32_t at = 1; at < reply->nodes[0].end; at = reply->nodes[at].end) {
        node_notes_print(out, reply, at);
    }
    if (are_many(reply)) {
        zones_print(out, reply);
    }
}

/* ── SHARDS ──────────────────────────────────────────────────────────────────────────────────── */

/* One group's, and in the same state: a damaged partition gets a row of its own. */
static bool shards_are_alike(const struct cli_reply *reply, uint32_t a, uint32_t b)
{
    return b < reply->nodes[0].end && cli_map_find(reply, a, "group") != 0 &&
           cli_field_or(reply, a, "group", 0) == cli_field_or(reply, b, "group", 0) &&
           slice_equal(cli_field(reply, a, "state"), cli_field(reply, b, "state"));
}

static void field_add(struct table *table, const struct cli_reply *reply, uint32_t map,
                      const char *name)
{
    uint32_t at = cli_map_find(reply, map, name);
    if (at != 0) {
        node_cell_add(table, reply, at);
    } else {
        heading_add(table, "");
    }
}

/* Returns the first partition that is not in the row. */
static uint32_t group_row_add(struct table *table, const struct cli_reply *reply, uint32_t first)
{
    uint64_t keys = 0;
    uint64_t bytes = 0;
    uint32_t last = first;
    for (uint32_t at = first; at == first || shards_are_alike(reply, first, at);
         at = reply->nodes[at].end) {
        keys += (uint64_t)cli_field_or(reply, at, "keys", 0);
        bytes += (uint64_t)cli_field_or(reply, at, "bytes", 0);
        last = at;
    }
    char text[48];
    (void)snprintf(text, sizeof(text), "%lld-%lld",
                   (long long)cli_field_or(reply, first, "partition", 0),
                   (long long)cli_field_or(reply, last, "partition", 0));
    field_add(table, reply, first, "group");
    cell_add(table, slice_from(text), /* is_number= */ true);
    field_add(table, reply, first, "leader");
    field_add(table, reply, first, "address");
    field_add(table, reply, first, "state");
    field_add(table, reply, first, "replicas");
    if (keys > 0 || cli_field_or(reply, first, "keys", -1) >= 0) {
        cell_add(table, slice_make(text, text_from_u64(keys, text)), /* is_number= */ true);
        cell_add(table, slice_make(text, text_from_u64(bytes, text)), /* is_number= */ true);
    } else { /* the group is held elsewhere */
        field_add(table, reply, first, "keys");
        field_add(table, reply, first, "bytes");
    }
    field_add(table, reply, first, "term");
    field_add(table, reply, first, "last_index");
    return reply->nodes[last].end;
}

/* Fewer groups than partitions. */
static bool has_wide_groups(const struct cli_reply *reply)
{
    uint32_t second = reply->nodes[1].end;
    return second < reply->nodes[0].end && cli_map_find(reply, second, "group") != 0 &&
           cli_field_or(reply, second, "group", 0) == 0;
}

static void groups_print(struct buffer *out, const struct cli_reply *reply)
{
    static const char *const headings[] = { "group", "partitions", "leader", "address",
                                            "state", "replicas",   "keys",   "bytes",
                                            "term",  "last_index" };
    struct table table = { .columns = ARRAY_COUNT(headings) };
    for (uint32_t i = 0; i < table.columns; i++) {
        heading_add(&table, headings[i]);
    }
    for (uint32_t at = 1; at < reply->nodes[0].end;) {
        at = group_row_add(&table, reply, at);
    }
    table_print(out, &table);
    table_free(&table);
    uint32_t split = cli_map_find(reply, 1, "split");
    if (split != 0) {
        size_t at = out->size;
        buffer_append_byte(out, '\n');
        cli_print_cell(out, reply, split);
        for (; at + 1 < out->size; at++) { /* a line for each sentence */
            if (out->data[at] == '.' && out->data[at + 1] == ' ') {
                out->data[at + 1] = '\n';
            }
        }
        buffer_append_byte(out, '\n');
    }
}

/* ── lists of lists whose columns are known ──────────────────────────────────────────────────── */

struct known_list {
    const char *command, *subcommand;
    uint32_t columns;
    uint32_t time_column; /* seconds since 1970, shown as a date */
    const char *headings[6];
};

static const struct known_list known_lists[] = {
    { "slowlog", "get", 6, 1, { "id", "time", "usec", "command", "client", "name" } },
    { "latency", "latest", 4, 1, { "event", "time", "latest ms", "max ms", NULL, NULL } },
};

static const struct known_list *known_list_find(const struct cli_reply *reply,
                                                const struct slice *args, uint32_t count)
{
    const struct cli_node *root = &reply->nodes[0];
    for (size_t i = 0; i < ARRAY_COUNT(known_lists) && count >= 2; i++) {
        const struct known_list *list = &known_lists[i];
        bool is_it = slice_equal_nocase(args[0], list->command) &&
                     slice_equal_nocase(args[1], list->subcommand) && root->kind == CLI_ARRAY &&
                     root->count > 0 && root->count <= ROWS_MAX;
        for (uint32_t at = 1; is_it && at < root->end; at = reply->nodes[at].end) {
            is_it = reply->nodes[at].kind == CLI_ARRAY && reply->nodes[at].count == list->columns;
        }
        if (is_it) {
            return list;
        }
    }
    return NULL;
}

static void time_cell_add(struct table *table, int64_t seconds)
{
    char text[32];
    time_t when = (time_t)seconds;
    struct tm utc;
    bool ok = gmtime_r(&when, &utc) != NULL;
    size_t size = ok ? strftime(text, sizeof(text), "%Y-%m-%d %H:%M:%SZ", &utc) : 0;
    cell_add(table, slice_make(text, size), /* is_number= */ false);
}

/* As map_rows_add. */
static void known_rows_add(struct table *table, const struct cli_reply *reply,
                           const struct known_list *list, const struct slice *node)
{
    if (table->count == 0) {
        table->columns = list->columns + (node != NULL);
        if (node != NULL) {
            heading_add(table, "node");
        }
        for (uint32_t i = 0; i < list->columns; i++) {
            heading_add(table, list->headings[i]);
        }
    }
    for (uint32_t row = 1; row < reply->nodes[0].end; row = reply->nodes[row].end) {
        if (node != NULL) {
            cell_add(table, *node, /* is_number= */ false);
        }
        uint32_t at = row + 1;
        for (uint32_t i = 0; i < list->columns; i++) {
            if (i == list->time_column && reply->nodes[at].kind == CLI_INTEGER) {
                time_cell_add(table, reply->nodes[at].integer);
            } else {
                node_cell_add(table, reply, at);
            }
            at = reply->nodes[at].end;
        }
    }
}

static void known_list_print(struct buffer *out, const struct cli_reply *reply,
                             const struct known_list *list)
{
    struct table table = { 0 };
    known_rows_add(&table, reply, list, /* node= */ NULL);
    table_print(out, &table);
    table_free(&table);
}

/* ── a map of facts ──────────────────────────────────────────────────────────────────────────── */

static bool is_facts_command(const struct slice *args, uint32_t count)
{
    static const char *const commands[] = { "stats",   "leader", "route",     "replicas", "verify",
                                            "migrate", "ring",   "ratelimit", "snapshot", "fault",
                                            "repair",  "merkle", "rebalance" };
    for (size_t i = 0; i < ARRAY_COUNT(commands) && count > 0; i++) {
        if (slice_equal_nocase(args[0], commands[i])) {
            return true;
        }
    }
    return count == 2 && slice_equal_nocase(args[0], "memory") &&
           slice_equal_nocase(args[1], "stats");
}

/* A map whose values are maps with the same keys. */
static bool is_map_of_maps(const struct cli_reply *reply, uint32_t node)
{
    const struct cli_node *map = &reply->nodes[node];
    if (map->kind != CLI_MAP || map->count == 0) {
        return false;
    }
    uint32_t first = reply->nodes[node + 1].end;
    bool is_table = reply->nodes[first].kind == CLI_MAP && reply->nodes[first].count > 0 &&
                    reply->nodes[first].count / 2 < COLUMNS_MAX;
    for (uint32_t key = node + 1; key < map->end && is_table;) {
        uint32_t value = reply->nodes[key].end;
        is_table = keys_equal(reply, first, value);
        key = reply->nodes[value].end;
    }
    return is_table;
}

static void map_of_maps_print(struct buffer *out, const struct cli_reply *reply, uint32_t title,
                              uint32_t node)
{
    uint32_t first = reply->nodes[node + 1].end;
    struct table table = { .columns = reply->nodes[first].count / 2 + 1 };
    node_cell_add(&table, reply, title);
    map_row_add(&table, reply, first, 0);
    for (uint32_t key = node + 1; key < reply->nodes[node].end;) {
        uint32_t value = reply->nodes[key].end;
        node_cell_add(&table, reply, key);
        map_row_add(&table, reply, value, 1);
        key = reply->nodes[value].end;
    }
    buffer_append_byte(out, '\n');
    table_print(out, &table);
    table_free(&table);
}

/* The two columns.  A section is a map within the map; what is nested deeper stands in one cell. */
static void facts_columns(struct table *table, const struct cli_reply *reply)
{
    uint32_t section_end = 0;
    struct buffer name = { 0 };
    for (uint32_t at = 1; at < reply->nodes[0].end;) {
        uint32_t value = reply->nodes[at].end;
        const struct cli_node *node = &reply->nodes[value];
        bool is_inside = at < section_end;
        if (!is_inside && is_map_of_maps(reply, value)) {
            at = node->end;
            continue;
        }
        name.size = 0;
        buffer_append_text(&name, is_inside ? "  " : "");
        cli_print_cell(&name, reply, at);
        cell_add(table, buffer_slice(&name), /* is_number= */ false);
        if (node->kind == CLI_MAP && node->count > 0 && !is_inside) {
            cell_add(table, slice_from(""), /* is_number= */ false);
            section_end = node->end;
            at = value + 1;
        } else {
            node_cell_add(table, reply, value);
            at = node->end;
        }
    }
    buffer_free(&name);
}

static void facts_print(struct buffer *out, const struct cli_reply *reply)
{
    struct table table = { .columns = 2, .has_sentences = true };
    facts_columns(&table, reply);
    table_print(out, &table);
    table_free(&table);
    for (uint32_t at = 1; at < reply->nodes[0].end;) {
        uint32_t value = reply->nodes[at].end;
        if (is_map_of_maps(reply, value)) {
            map_of_maps_print(out, reply, at, value);
        }
        at = reply->nodes[value].end;
    }
}

/* ── replies within a reply ──────────────────────────────────────────────────────────────────── */

/* The value at `node` as a reply of its own.  The caller frees its nodes, but not its text. */
static struct cli_reply inner_reply(const struct cli_reply *reply, uint32_t node)
{
    struct cli_reply inner = { .text = reply->text, .count = reply->nodes[node].end - node };
    inner.nodes = mem_alloc(inner.count * sizeof(*inner.nodes));
    for (uint32_t i = 0; i < inner.count; i++) {
        inner.nodes[i] = reply->nodes[node + i];
        inner.nodes[i].end -= node;
    }
    return inner;
}

/* False: the reply has no such list. */
static bool inner_list_print(struct buffer *out, const struct cli_reply *reply, const char *name)
{
    uint32_t at = cli_map_find(reply, 0, name);
    if (at == 0) {
        return false;
    }
    struct cli_reply list = inner_reply(reply, at);
    bool is_table = is_list_of_maps(&list);
    if (is_table) {
        list_of_maps_print(out, &list);
    }
    mem_free(list.nodes);
    return is_table;
}

static bool busiest_print(struct buffer *out, const struct cli_reply *reply)
{
    if (cli_map_find(reply, 0, "users") == 0) {
        return false;
    }
    if (inner_list_print(out, reply, "users")) {
        buffer_append_byte(out, '\n');
    }
    buffer_append_text(
        out, inner_list_print(out, reply, "clients")
                 ? "\nFigures are per second. node and id are of the busiest connection.\n"
                 : "No client has been active lately.\n");
    uint32_t missing = cli_map_find(reply, 0, "missing");
    if (missing != 0 && reply->nodes[missing].count > 0) {
        buffer_append_text(out, "Without the clients of: ");
        cli_print_cell(out, reply, missing);
        buffer_append_byte(out, '\n');
    }
    return true;
}

/* ── which table ─────────────────────────────────────────────────────────────────────────────── */

/* `args` lack the ON clause. */
static bool one_node_print(struct buffer *out, const struct cli_reply *reply,
                           const struct slice *args, uint32_t count)
{
    const struct cli_node *root = &reply->nodes[0];
    const struct known_list *list = known_list_find(reply, args, count);
    if (list != NULL) {
        known_list_print(out, reply, list);
        return true;
    }
    if (count == 1 && slice_equal_nocase(args[0], "nodes") && is_list_of_maps(reply)) {
        nodes_print(out, reply);
        return true;
    }
    if (count == 1 && slice_equal_nocase(args[0], "shards") && is_list_of_maps(reply) &&
        has_wide_groups(reply)) {
        groups_print(out, reply);
        return true;
    }
    if (is_list_of_maps(reply)) {
        list_of_maps_print(out, reply);
        return true;
    }
    if (root->kind == CLI_MAP && count > 0 && slice_equal_nocase(args[0], "topclients")) {
        return busiest_print(out, reply);
    }
    if (root->kind == CLI_MAP && root->count > 0 && is_facts_command(args, count)) {
        facts_print(out, reply);
        return true;
    }
    return false;
}

/* True: the node's reply is a list, and its rows are in the table now.  Another release may have
 * other columns. */
static bool rows_add(struct table *table, const struct cli_reply *reply, const struct slice *node,
                     const struct slice *args, uint32_t count)
{
    const struct known_list *list = known_list_find(reply, args, count);
    if (list != NULL) {
        bool fits = table->count == 0 || table->columns == list->columns + 1;
        if (fits) {
            known_rows_add(table, reply, list, node);
        }
        return fits;
    }
    bool has_own_layout = count == 1 && (slice_equal_nocase(args[0], "nodes") ||
                                         slice_equal_nocase(args[0], "shards"));
    bool fits = !has_own_layout && is_list_of_maps(reply) &&
                (table->count == 0 || table->columns == reply->nodes[1].count / 2 + 1);
    if (fits) {
        map_rows_add(table, reply, node);
    }
    return fits;
}

/* Errors and empty lists get a line each.  False: no node's reply is a table, or one is neither. */
static bool all_nodes_print(struct buffer *out, const struct cli_reply *reply,
                            const struct slice *args, uint32_t count)
{
    struct table table = { 0 };
    struct buffer rest = { 0 };
    bool has_table = false;
    bool is_whole = true;
    for (uint32_t key = 1; key < reply->nodes[0].end && is_whole;) {
        uint32_t value = reply->nodes[key].end;
        struct slice node = cli_text(reply, key);
        struct cli_reply own = inner_reply(reply, value);
        const struct cli_node *root = &own.nodes[0];
        if (root->kind == CLI_ERROR || (cli_is_aggregate(root) && root->count == 0)) {
            (void)cell_copy(&rest, node, CELL_COLUMNS_MAX);
            buffer_append_text(&rest, root->kind == CLI_ERROR ? ": (error) " : ": (empty)");
            if (root->kind == CLI_ERROR) {
                cli_print_cell(&rest, &own, 0);
            }
            buffer_append_byte(&rest, '\n');
        } else if (!rows_add(&table, &own, &node, args, count)) {
            buffer_append_text(&rest, has_table || table.count > 0 ? "\n" : "");
            (void)cell_copy(&rest, node, CELL_COLUMNS_MAX);
            buffer_append_text(&rest, ":\n");
            has_table = is_whole = one_node_print(&rest, &own, args, count);
        }
        mem_free(own.nodes);
        key = reply->nodes[value].end;
    }
    is_whole = is_whole && (has_table || table.count > 0);
    if (is_whole && table.count > 0) {
        table_print(out, &table);
    }
    if (is_whole) {
        buffer_append_slice(out, buffer_slice(&rest));
    }
    table_free(&table);
    buffer_free(&rest);
    return is_whole;
}

bool cli_table_print(struct buffer *out, const struct cli_reply *reply, const struct slice *args,
                     uint32_t count)
{
    bool is_map = reply->nodes[0].kind == CLI_MAP;
    if (count < 3 || !slice_equal_nocase(args[count - 2], "on")) {
        return one_node_print(out, reply, args, count);
    }
    return (is_map && slice_equal_nocase(args[count - 1], "all") &&
            all_nodes_print(out, reply, args, count - 2)) ||
           one_node_print(out, reply, args, count - 2);
}
