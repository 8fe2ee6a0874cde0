/*
 * busiest_clients.c — see busiest_clients.h.  The sections are: counting, ranking, reporting one
 * node's rows, and merging the reports.
 */
#include "services/meter/busiest_clients.h"

#include "base/array.h"
#include "base/compare.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/sort.h"
#include "base/wire_reader.h"
#include "network/server/server.h"

enum {
    SET_ROWS = 8,
    PLACES = BUSIEST_KINDS * BUSIEST_ROWS_MAX,
    KEY_BYTES = 3 * (1 + BUSIEST_TEXT_BYTES),
    WINDOW_MS_MIN = 1000,
};
static_assert(BUSIEST_TEXT_BYTES < 128, "the size of a text takes one byte");

enum busiest_figure { REQUESTS, BYTES_IN, BYTES_OUT, RUN_NS, FIGURES };

struct busiest_row {
    uint64_t hash;
    /* The load of this user or client in the present and in the previous counting period
     * (BUSIEST_PERIOD_MS). */
    uint64_t now[FIGURES], before[FIGURES];
    /* The id of the connection that reported the most load in the latest counting period with any
     * activity, and that load as weight_of measures it. */
    uint64_t id, id_weight;
    uint32_t key_size;
    char key[] COUNTED_BY(key_size);
};

/* The load of one user or client as a node has reported it, or summed over several nodes. */
struct line {
    struct slice key;
    uint64_t figures[FIGURES];
    /* The node on which this user or client is busiest.  `id` is its busiest connection there. */
    const char *node;
    uint64_t id;
    /* The largest share that this user or client has of all requests, bytes or run time, in
     * millionths. */
    uint64_t share;
    bool is_chosen;
};

struct lines {
    struct line *items;
    uint32_t count, capacity;
};

/* ── counting ────────────────────────────────────────────────────────────────────────────────── */

/* Returns a single measure of load, in which a request, a KiB and a microsecond count equally. */
static uint64_t weight_of(const uint64_t figures[FIGURES])
{
    return figures[REQUESTS] + (figures[BYTES_IN] + figures[BYTES_OUT]) / 1024 +
           figures[RUN_NS] / 1000;
}

static uint64_t row_weight(const struct busiest_row *row)
{
    return row == NULL ? 0 : 1 + weight_of(row->now) + weight_of(row->before);
}

void busiest_deinit(struct busiest *busiest)
{
    for (uint32_t i = 0; busiest->rows != NULL && i < PLACES; i++) {
        mem_free(busiest->rows[i]);
    }
    mem_free(busiest->rows);
    busiest->rows = NULL;
    busiest->before_ms = busiest->period_ms = busiest->now_ms;
}

void busiest_tick(struct busiest *busiest, uint64_t now_ms)
{
    static const uint64_t nothing[FIGURES];
    if (busiest->now_ms == 0) {
        busiest->before_ms = busiest->period_ms = now_ms;
    }
    busiest->now_ms = now_ms;
    if (now_ms - busiest->period_ms < BUSIEST_PERIOD_MS) {
        return;
    }
    busiest->before_ms = busiest->period_ms;
    busiest->period_ms = now_ms;
    for (uint32_t i = 0; busiest->rows != NULL && i < PLACES; i++) {
        struct busiest_row *row = busiest->rows[i];
        if (row != NULL && memcmp(row->now, nothing, sizeof(nothing)) == 0) {
            mem_free(row);
            busiest->rows[i] = NULL;
        } else if (row != NULL) {
            memcpy(row->before, row->now, sizeof(row->before));
            memset(row->now, 0, sizeof(row->now));
            row->id_weight = 0;
        }
    }
}

static struct busiest_row *row_get(struct busiest *busiest, enum busiest_kind kind,
                                   struct slice key)
{
    uint64_t hash = hash_key(key, /* seed= */ 0);
    struct busiest_row **set = busiest->rows + (size_t)kind * BUSIEST_ROWS_MAX +
                               hash % (BUSIEST_ROWS_MAX / SET_ROWS) * SET_ROWS;
    for (uint32_t i = 0; i < SET_ROWS; i++) {
        if (set[i] != NULL && set[i]->hash == hash) {
            return set[i];
        }
    }
    struct busiest_row **least = set;
    for (uint32_t i = 1; i < SET_ROWS; i++) {
        least = row_weight(set[i]) < row_weight(*least) ? &set[i] : least;
    }
    mem_free(*least);
    struct busiest_row *row = *least = mem_zalloc(sizeof(*row) + key.size);
    row->hash = hash;
    row->key_size = (uint32_t)key.size;
    memcpy(row->key, key.data, key.size);
    return row;
}

static void row_add(struct busiest_row *row, const uint64_t figures[FIGURES], uint64_t id)
{
    for (uint32_t i = 0; i < FIGURES; i++) {
        row->now[i] += figures[i];
    }
    if (weight_of(figures) >= row->id_weight) {
        row->id_weight = weight_of(figures);
        row->id = id;
    }
}

static char *key_extend(char *end, struct slice text)
{
    return varint_write_sized(end, slice_make(text.data, min_u64(text.size, BUSIEST_TEXT_BYTES)));
}

void busiest_add(struct busiest *busiest, struct slice user, const struct conn_info *info,
                 const struct conn_activity *activity)
{
    if (busiest->rows == NULL) {
        busiest->rows = mem_zalloc(PLACES * sizeof(struct busiest_row *));
    }
    const uint64_t figures[FIGURES] = { activity->requests, activity->bytes_in, activity->bytes_out,
                                        activity->run_ns };
    char key[KEY_BYTES];
    char *end = key_extend(key, user);
    row_add(row_get(busiest, BUSIEST_USERS, slice_make(key, (size_t)(end - key))), figures,
            info->id);
    const char *port = strrchr(info->address, ':');
    end = key_extend(end, port != NULL ? slice_make(info->address, (size_t)(port - info->address))
                                       : slice_from(info->address));
    end = key_extend(end, info->settings.name.size > 0 ? buffer_slice(&info->settings.name)
                                                       : slice_from(""));
    row_add(row_get(busiest, BUSIEST_CLIENTS, slice_make(key, (size_t)(end - key))), figures,
            info->id);
}

/* ── ranking ─────────────────────────────────────────────────────────────────────────────────── */

static void lines_add(struct lines *lines, struct line line)
{
    ARRAY_RESERVE(lines->items, lines->count, lines->capacity, 64);
    lines->items[lines->count++] = line;
}

static uint64_t amount_of(const struct line *line, enum busiest_order order)
{
    const uint64_t amounts[] = { line->figures[REQUESTS],
                                 line->figures[BYTES_IN] + line->figures[BYTES_OUT],
                                 line->figures[RUN_NS], line->share };
    return amounts[order];
}

static int compare_keys(const void *a, const void *b, void *context)
{
    (void)context;
    struct slice one = ((const struct line *)a)->key;
    struct slice other = ((const struct line *)b)->key;
    return one.size != other.size ? (one.size < other.size ? -1 : 1)
                                  : memcmp(one.data, other.data, one.size);
}

static int compare_amounts(const void *a, const void *b, void *context)
{
    uint64_t one = amount_of(a, *(enum busiest_order *)context);
    uint64_t other = amount_of(b, *(enum busiest_order *)context);
    return one != other ? (one > other ? -1 : 1) : compare_keys(a, b, NULL);
}

/* Sorts the `wanted` busiest users or clients to the front of `lines`.  Returns `wanted`, or their
 * number if that is less. */
static uint32_t lines_rank(struct lines *lines, enum busiest_order order, uint32_t wanted)
{
    wanted = wanted < lines->count ? wanted : lines->count;
    if (wanted > 0) {
        sort_first(lines->items, lines->count, sizeof(struct line), wanted, compare_amounts,
                   &order);
    }
    return wanted;
}

static void lines_share(struct lines *lines)
{
    for (enum busiest_order order = 0; order < BUSIEST_BY_ANY; order++) {
        unsigned __int128 total = 1;
        for (uint32_t i = 0; i < lines->count; i++) {
            total += amount_of(&lines->items[i], order);
        }
        for (uint32_t i = 0; i < lines->count; i++) {
            struct line *line = &lines->items[i];
            unsigned __int128 amount = amount_of(line, order);
            line->share = max_u64(line->share, (uint64_t)(amount * 1000000 / total));
        }
    }
}

/* ── a node's part ───────────────────────────────────────────────────────────────────────────── */

/* Converts the load totals of one user or client into rates per second.  Rates are rounded up, so
 * that one request in ten seconds does not show as zero. */
static struct line line_of(const struct busiest *busiest, const struct busiest_row *row)
{
    uint64_t window_ms = max_u64(busiest->now_ms - busiest->before_ms, WINDOW_MS_MIN);
    struct line line = { .key = slice_make(row->key, row->key_size), .id = row->id };
    for (uint32_t i = 0; i < FIGURES; i++) {
        line.figures[i] = ((row->now[i] + row->before[i]) * 1000 + window_ms - 1) / window_ms;
    }
    return line;
}

static void line_write(const struct line *line, enum busiest_kind kind, struct buffer *out)
{
    buffer_append_varint(out, kind);
    buffer_append_sized(out, line->key);
    for (uint32_t i = 0; i < FIGURES; i++) {
        buffer_append_varint(out, line->figures[i]);
    }
    buffer_append_varint(out, line->id);
}

void busiest_part_write(const struct busiest *busiest, struct buffer *out)
{
    for (enum busiest_kind kind = 0; busiest->rows != NULL && kind < BUSIEST_KINDS; kind++) {
        struct lines lines = { 0 };
        for (uint32_t i = 0; i < BUSIEST_ROWS_MAX; i++) {
            const struct busiest_row *row = busiest->rows[kind * BUSIEST_ROWS_MAX + i];
            if (row != NULL) {
                lines_add(&lines, line_of(busiest, row));
            }
        }
        for (enum busiest_order order = 0; order < BUSIEST_BY_ANY; order++) {
            uint32_t count = lines_rank(&lines, order, BUSIEST_SHOWN_MAX);
            for (struct line *line = lines.items; count > 0; count--, line++) {
                if (!line->is_chosen) {
                    line_write(line, kind, out);
                }
                line->is_chosen = true;
            }
        }
        mem_free(lines.items);
    }
}

/* ── joining parts ───────────────────────────────────────────────────────────────────────────── */

/* Adds the users and clients in one node's reply to TOPCLIENTS PART to `lines`.  Returns false, and
 * adds nothing, if the reply is an error or malformed. */
static bool part_read(const struct busiest_part *part, struct lines lines[BUSIEST_KINDS])
{
    struct slice resp = part->resp;
    const char *head_end = resp.size > 4 ? memchr(resp.data, '\n', resp.size - 2) : NULL;
    if (head_end == NULL || resp.data[0] != '$') {
        return false;
    }
    const uint32_t counts[] = { lines[BUSIEST_USERS].count, lines[BUSIEST_CLIENTS].count };
    struct wire wire =
        wire_of(slice_make(head_end + 1, resp.size - 2 - (size_t)(head_end + 1 - resp.data)));
    while (wire.left.size > 0) {
        uint32_t kind = wire_below(&wire, BUSIEST_KINDS);
        struct line line = { .key = wire_text(&wire), .node = part->node };
        for (uint32_t i = 0; i < FIGURES; i++) {
            line.figures[i] = wire_number(&wire);
        }
        line.id = wire_number(&wire);
        lines_add(&lines[kind], line);
    }
    for (uint32_t kind = 0; wire.has_failed && kind < BUSIEST_KINDS; kind++) {
        lines[kind].count = counts[kind];
    }
    return !wire.has_failed;
}

/* Merges the elements of `lines` that describe the same user or client, adding up their figures. */
static void lines_join(struct lines *lines)
{
    if (lines->count == 0) {
        return;
    }
    sort_first(lines->items, lines->count, sizeof(struct line), lines->count, compare_keys, NULL);
    struct line *sum = lines->items;
    uint64_t heaviest = weight_of(sum->figures);
    for (const struct line *line = sum + 1; line < lines->items + lines->count; line++) {
        if (!slice_equal(line->key, sum->key)) {
            *++sum = *line;
            heaviest = weight_of(sum->figures);
            continue;
        }
        for (uint32_t i = 0; i < FIGURES; i++) {
            sum->figures[i] += line->figures[i];
        }
        if (weight_of(line->figures) > heaviest) {
            heaviest = weight_of(line->figures);
            sum->node = line->node;
            sum->id = line->id;
        }
    }
    lines->count = (uint32_t)(sum - lines->items) + 1;
}

static void line_reply(struct reply *reply, const struct line *line, enum busiest_kind kind,
                       bool hides_names)
{
    static const char *const names[] = { "user", "host", "name" };
    uint32_t texts = hides_names ? 0 : kind == BUSIEST_USERS ? 1 : ARRAY_COUNT(names);
    bool has_id = !hides_names && kind == BUSIEST_CLIENTS;
    reply_map(reply, texts + FIGURES + 1 + has_id);
    struct wire key = wire_of(line->key);
    for (uint32_t i = 0; i < texts; i++) {
        reply_text(reply, names[i]);
        reply_bulk(reply, wire_text(&key));
    }
    reply_field_integer(reply, "requests", line->figures[REQUESTS]);
    reply_field_integer(reply, "bytes_in", line->figures[BYTES_IN]);
    reply_field_integer(reply, "bytes_out", line->figures[BYTES_OUT]);
    reply_field_integer(reply, "usec", line->figures[RUN_NS] / 1000);
    reply_field_text(reply, "node", line->node);
    if (has_id) {
        reply_field_integer(reply, "id", line->id);
    }
}

void busiest_reply(struct reply *reply, struct busiest_query query,
                   const struct busiest_part *parts, uint32_t count)
{
    struct lines lines[BUSIEST_KINDS] = { 0 };
    const char **missing = mem_alloc((count + 1) * sizeof(*missing));
    uint32_t missing_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (!part_read(&parts[i], lines)) {
            missing[missing_count++] = parts[i].node;
        }
    }
    reply_map(reply, BUSIEST_KINDS + 1);
    for (enum busiest_kind kind = 0; kind < BUSIEST_KINDS; kind++) {
        lines_join(&lines[kind]);
        lines_share(&lines[kind]);
        uint32_t shown = lines_rank(&lines[kind], query.order, query.count);
        reply_text(reply, kind == BUSIEST_USERS ? "users" : "clients");
        reply_array(reply, shown);
        for (uint32_t i = 0; i < shown; i++) {
            line_reply(reply, &lines[kind].items[i], kind, query.hides_names);
        }
        mem_free(lines[kind].items);
    }
    reply_text(reply, "missing");
    reply_array(reply, missing_count);
    for (uint32_t i = 0; i < missing_count; i++) {
        reply_text(reply, missing[i]);
    }
    mem_free(missing);
}
