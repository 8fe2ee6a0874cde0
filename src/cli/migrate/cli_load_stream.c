/*
 * cli_load_stream.c — streams: what they are compared by, and those that no RESTORE can carry.
 *
 * Such a one is written by the commands that would make it, as Redis does in its log.  An entry
 * that is gone and still pending is there for a moment: else nobody could claim it.
 *
 * Read next: storage/values/stream.h, cli_load_large.c.
 */
#include "base/hash.h"
#include "base/mem.h"
#include "base/text.h"
#include "cli/migrate/cli_load.h"
#include "rdb/rdb_value.h"
#include "storage/values/stream.h"

#include <stdlib.h>

enum { ID_BYTES = 48, ARGS_MAX = 16, OUTPUT_BYTES = 256 << 10, WORD_BYTES = 10 };

/* A stream that was read into memory here. */
struct reading {
    uint64_t memory_bytes;
    struct tree_heap heap;
    struct items items;
};

static enum rdb_result take(struct reading *reading, struct slice value, struct rdb_form form)
{
    struct rdb_reader reader = { .rest = value, .bytes_left = UINT64_MAX };
    *reading = (struct reading){ 0 };
    reading->heap.memory_bytes = &reading->memory_bytes;
    items_init(&reading->items, KV_STREAM, &reading->heap);
    return rdb_take_items(&reader, form, &reading->items);
}

static void drop(struct reading *reading)
{
    items_drop(&reading->items);
    while (tree_reclaim(&reading->heap, UINT32_MAX)) {
    }
}

/* ── digests ─────────────────────────────────────────────────────────────────────────────────── */

static void sum_text(struct load_digest *digest, struct slice text)
{
    digest->sum = hash_key(text, digest->sum);
    digest->bytes += text.size + WORD_BYTES;
}

static void sum_id(struct load_digest *digest, struct stream_id id, uint64_t number)
{
    const uint64_t numbers[] = { id.ms, id.seq, number };
    sum_text(digest, slice_make(numbers, sizeof(numbers)));
}

/* Without times: a consumer is seen whenever it asks, and a node takes none ahead of its clock. */
static void sum_group(struct load_digest *digest, const struct items_large *stream,
                      const struct stream_group *group)
{
    struct stream_names consumers;
    struct stream_consumer consumer;
    struct stream_pending pending = { 0 };
    struct slice name;
    sum_id(digest, group->last, (uint64_t)group->read);
    stream_consumers(stream, group, &consumers);
    while (stream_consumers_next(&consumers, &name, &consumer)) {
        sum_text(digest, name);
    }
    for (uint64_t left = stream_pending_count(stream, group, 0, pending.id); left > 0; left--) {
        (void)stream_pending_from(stream, group, 0, pending.id, &pending);
        sum_id(digest, pending.id, pending.times);
        sum_text(digest, stream_consumer_name(stream, group, pending.owner));
        (void)stream_id_next(&pending.id);
    }
}

static void sum_stream(struct load_digest *digest, const struct items_large *stream)
{
    struct stream_head head = stream_head(stream);
    struct stream_walk walk;
    struct stream_entry entry;
    struct stream_names groups;
    struct stream_group group;
    struct slice name;
    struct slice value;
    sum_id(digest, head.last, head.added);
    sum_id(digest, head.max_deleted, stream_length(stream));
    stream_walk_begin(&walk, stream, 0);
    while (stream_next(&walk, &entry)) {
        sum_id(digest, entry.id, entry.fields);
        for (uint32_t left = entry.fields; left > 0; left--) {
            stream_entry_next(&entry, &name, &value);
            sum_text(digest, name);
            sum_text(digest, value);
        }
    }
    stream_groups(stream, &groups);
    while (stream_groups_next(&groups, &name, &group)) {
        sum_text(digest, name);
        sum_group(digest, stream, &group);
    }
}

bool load_stream_digest(struct slice value, struct rdb_form form, struct load_digest *out)
{
    struct reading reading;
    bool is_read = take(&reading, value, form) == RDB_OK;
    if (is_read) {
        sum_stream(out, reading.items.large);
    }
    drop(&reading);
    return is_read;
}

/* ── as commands ─────────────────────────────────────────────────────────────────────────────── */

struct sending {
    load_command_fn *put;
    void *context;
    struct slice name; /* of the key */
    const struct items_large *stream;
    struct stream_id *gone; /* owned: pending, and no entries; ascending */
    size_t gone_count;
    bool is_failed;
};

static void command_put(struct sending *sending, const struct slice *words, uint32_t count)
{
    sending->is_failed = sending->is_failed || !sending->put(sending->context, words, count);
}

/* One command over the key: `words` stands before it, with spaces between. */
static void send(struct sending *sending, const char *words, const struct slice *more,
                 uint32_t count)
{
    struct slice args[ARGS_MAX];
    struct slice rest = slice_from(words);
    uint32_t at = 0;
    while (rest.size > 0) {
        args[at++] = cli_word_next(&rest);
    }
    args[at++] = sending->name;
    memcpy(&args[at], more, count * sizeof(*more));
    command_put(sending, args, at + count);
}

static struct slice id_text(struct stream_id id, char out[ID_BYTES])
{
    size_t size = text_from_u64(id.ms, out);
    out[size++] = '-';
    return slice_make(out, size + text_from_u64(id.seq, out + size));
}

static int id_order(const void *a, const void *b)
{
    return stream_id_compare(*(const struct stream_id *)a, *(const struct stream_id *)b);
}

static void gone_find(struct sending *sending)
{
    const struct items_large *stream = sending->stream;
    struct buffer ids = { 0 };
    struct stream_names groups;
    struct stream_group group;
    struct slice name;
    stream_groups(stream, &groups);
    while (stream_groups_next(&groups, &name, &group)) {
        struct stream_pending pending = { 0 };
        for (uint64_t left = stream_pending_count(stream, &group, 0, pending.id); left > 0;
             left--) {
            (void)stream_pending_from(stream, &group, 0, pending.id, &pending);
            if (!stream_has(stream, pending.id)) {
                buffer_append(&ids, &pending.id, sizeof(pending.id));
            }
            (void)stream_id_next(&pending.id);
        }
    }
    size_t count = ids.size / sizeof(struct stream_id);
    struct stream_id *gone = sending->gone = (struct stream_id *)(void *)ids.data;
    if (count > 0) {
        qsort(gone, count, sizeof(*gone), id_order);
    }
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || stream_id_compare(gone[i], gone[i - 1]) != 0) {
            gone[sending->gone_count++] = gone[i];
        }
    }
}

/* Adds those from *at on that are not behind this id. */
static void gone_add(struct sending *sending, size_t *at, struct stream_id last)
{
    for (; *at < sending->gone_count && stream_id_compare(sending->gone[*at], last) <= 0;
         *at += 1) {
        char id[ID_BYTES];
        struct slice args[3] = { id_text(sending->gone[*at], id), slice_from("x"),
                                 slice_from("x") };
        send(sending, "XADD", args, 3);
    }
}

/* As they went: those before the first entry by trimming, which is not counted as deleting. */
static void gone_remove(struct sending *sending)
{
    char id[ID_BYTES];
    bool is_empty = stream_length(sending->stream) == 0;
    struct stream_id first = is_empty ? STREAM_ID_MAX : stream_first(sending->stream);
    struct slice args[2] = { slice_from("MINID"), id_text(first, id) };
    send(sending, "XTRIM", args, 2);
    for (size_t i = 0; i < sending->gone_count; i++) {
        if (stream_id_compare(sending->gone[i], first) > 0) {
            args[0] = id_text(sending->gone[i], id);
            send(sending, "XDEL", args, 1);
        }
    }
}

static void entries_send(struct sending *sending)
{
    size_t gone_at = 0;
    struct stream_walk walk;
    struct stream_entry entry;
    stream_walk_begin(&walk, sending->stream, 0);
    while (!sending->is_failed && stream_next(&walk, &entry)) {
        char id[ID_BYTES];
        uint32_t count = 3 + 2 * entry.fields;
        struct slice *words = mem_alloc(count * sizeof(*words));
        gone_add(sending, &gone_at, entry.id);
        words[0] = slice_from("XADD");
        words[1] = sending->name;
        words[2] = id_text(entry.id, id);
        for (uint32_t at = 3; at < count; at += 2) {
            stream_entry_next(&entry, &words[at], &words[at + 1]);
        }
        command_put(sending, words, count);
        mem_free(words);
    }
    gone_add(sending, &gone_at, STREAM_ID_MAX);
    if (stream_length(sending->stream) + sending->gone_count == 0) { /* an entry makes the key */
        struct slice nothing[3] = { slice_from("0-1"), slice_from("x"), slice_from("x") };
        send(sending, "XADD", nothing, 3);
    }
}

static void head_send(struct sending *sending)
{
    struct stream_head head = stream_head(sending->stream);
    char ids[2][ID_BYTES];
    char added[TEXT_I64_BYTES_MAX];
    struct slice args[5] = { id_text(head.last, ids[0]), slice_from("ENTRIESADDED") };
    args[2] = slice_make(added, text_from_u64(head.added, added));
    args[3] = slice_from("MAXDELETEDID");
    args[4] = id_text(head.max_deleted, ids[1]);
    send(sending, "XSETID", args, 5);
}

static void pending_send(struct sending *sending, struct slice group_name,
                         const struct stream_group *group)
{
    struct stream_pending pending;
    struct stream_id from = { 0, 0 };
    bool has_more = true;
    while (has_more && !sending->is_failed &&
           stream_pending_from(sending->stream, group, /* owner= */ 0, from, &pending)) {
        char id[ID_BYTES];
        char time[TEXT_I64_BYTES_MAX];
        char times[TEXT_I64_BYTES_MAX];
        struct slice args[] = {
            group_name,
            stream_consumer_name(sending->stream, group, pending.owner),
            slice_from("0"),
            id_text(pending.id, id),
            slice_from("TIME"),
            slice_make(time, text_from_i64(pending.delivered_ms, time)),
            slice_from("RETRYCOUNT"),
            slice_make(times, text_from_u64(pending.times, times)),
            slice_from("JUSTID"),
            slice_from("FORCE"),
        };
        send(sending, "XCLAIM", args, ARRAY_COUNT(args));
        from = pending.id;
        has_more = stream_id_next(&from);
    }
}

static void groups_send(struct sending *sending)
{
    struct stream_names groups;
    struct stream_group group;
    struct slice name;
    stream_groups(sending->stream, &groups);
    while (!sending->is_failed && stream_groups_next(&groups, &name, &group)) {
        char id[ID_BYTES];
        char read[TEXT_I64_BYTES_MAX];
        struct slice args[4] = { name, id_text(group.last, id), slice_from("ENTRIESREAD") };
        args[3] = slice_make(read, text_from_i64(group.read, read));
        send(sending, "XGROUP CREATE", args, 4);
        struct stream_names consumers;
        struct stream_consumer consumer;
        stream_consumers(sending->stream, &group, &consumers);
        while (stream_consumers_next(&consumers, &args[1], &consumer)) {
            send(sending, "XGROUP CREATECONSUMER", args, 2);
        }
        pending_send(sending, name, &group);
    }
}

enum rdb_result load_stream_commands(struct slice name, struct slice value, struct rdb_form form,
                                     load_command_fn *put, void *context)
{
    struct reading reading;
    struct sending sending = { .put = put, .context = context, .name = name };
    enum rdb_result result = take(&reading, value, form);
    if (result == RDB_OK) {
        sending.stream = reading.items.large;
        gone_find(&sending);
        entries_send(&sending);
        groups_send(&sending);
        gone_remove(&sending);
        head_send(&sending);
    }
    mem_free(sending.gone);
    drop(&reading);
    return result;
}

struct pipeline {
    struct cli_conn *conn;
    uint32_t waiting; /* requests without an answer */
    bool is_failed;
};

static bool answers_take(struct pipeline *pipeline)
{
    for (; pipeline->waiting > 0 && !pipeline->is_failed; pipeline->waiting--) {
        pipeline->is_failed = cli_conn_answer(pipeline->conn) < 0 ||
                              pipeline->conn->link.parser.reply.nodes[0].kind == CLI_ERROR;
    }
    return !pipeline->is_failed;
}

static bool request_put(void *context, const struct slice *words, uint32_t count)
{
    struct pipeline *pipeline = context;
    cli_request(&pipeline->conn->output, words, count);
    pipeline->waiting += 1;
    return pipeline->conn->output.size <= OUTPUT_BYTES || answers_take(pipeline);
}

bool load_stream_send(struct cli_conn *conn, struct slice name, struct slice value,
                      struct rdb_form form, enum rdb_result *out_read, uint32_t *out_unanswered)
{
    struct pipeline pipeline = { .conn = conn };
    *out_read = load_stream_commands(name, value, form, request_put, &pipeline);
    bool is_good = answers_take(&pipeline);
    *out_unanswered = pipeline.waiting;
    return is_good;
}
