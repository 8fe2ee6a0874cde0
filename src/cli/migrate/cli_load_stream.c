/*
 * cli_load_stream.c — streams: what they are compared by, and those that no RESTORE can carry.
 *
 * Such a one is written by the commands that would make it, as Redis does in its log.  Only what is
 * pending of entries that were deleted cannot be made again, and is left out.
 *
 * Read next: storage/collections/stream.h, cli_load_large.c.
 */
#include "base/hash.h"
#include "base/text.h"
#include "cli/migrate/cli_load.h"
#include "rdb/rdb_value.h"
#include "storage/collections/stream.h"

#include <stdio.h>

enum { ID_BYTES = 48, ARGS_MAX = 16, OUTPUT_BYTES = 256 << 10 };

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

bool load_stream_digest(struct slice value, struct rdb_form form, uint64_t *out_digest,
                        uint64_t *out_length)
{
    struct reading reading;
    struct buffer text = { 0 };
    bool is_read = take(&reading, value, form) == RDB_OK;
    if (is_read) { /* in one form, whatever it had */
        rdb_put_items(&text, &reading.items);
        *out_digest = hash_key(buffer_slice(&text), KV_STREAM);
        *out_length = stream_length(reading.items.large);
    }
    buffer_free(&text);
    drop(&reading);
    return is_read;
}

/* ── as commands ─────────────────────────────────────────────────────────────────────────────── */

struct sending {
    struct cli_conn *conn;
    struct slice name; /* of the key */
    const struct items_large *stream;
    uint32_t waiting; /* requests without an answer */
    bool is_failed;
};

static void answers_take(struct sending *sending)
{
    for (; sending->waiting > 0 && !sending->is_failed; sending->waiting--) {
        sending->is_failed = cli_conn_answer(sending->conn) < 0 ||
                             sending->conn->link.parser.reply.nodes[0].kind == CLI_ERROR;
    }
}

static void request_end(struct sending *sending)
{
    sending->waiting += 1;
    if (sending->conn->output.size > OUTPUT_BYTES) {
        answers_take(sending);
    }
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
    if (!sending->is_failed) {
        cli_request(&sending->conn->output, args, at + count);
        request_end(sending);
    }
}

static struct slice id_text(struct stream_id id, char out[ID_BYTES])
{
    size_t size = text_from_u64(id.ms, out);
    out[size++] = '-';
    return slice_make(out, size + text_from_u64(id.seq, out + size));
}

static void entries_send(struct sending *sending)
{
    struct stream_walk walk;
    struct stream_entry entry;
    stream_walk_begin(&walk, sending->stream, 0);
    while (!sending->is_failed && stream_next(&walk, &entry)) {
        char id[ID_BYTES];
        struct buffer *out = &sending->conn->output;
        buffer_printf(out, "*%u\r\n", 3 + 2 * entry.fields);
        cli_request_arg(out, slice_from("XADD"));
        cli_request_arg(out, sending->name);
        cli_request_arg(out, id_text(entry.id, id));
        for (uint32_t left = entry.fields; left > 0; left--) {
            struct slice name;
            struct slice value;
            stream_entry_next(&entry, &name, &value);
            cli_request_arg(out, name);
            cli_request_arg(out, value);
        }
        request_end(sending);
    }
}

static void head_send(struct sending *sending)
{
    struct stream_head head = stream_head(sending->stream);
    char ids[2][ID_BYTES];
    char added[TEXT_I64_BYTES_MAX];
    if (stream_length(sending->stream) == 0) { /* an entry makes the key, and goes at once */
        struct slice nothing[5] = { slice_from("MAXLEN"), slice_from("0"), slice_from("0-1"),
                                    slice_from("x"), slice_from("x") };
        send(sending, "XADD", nothing, 5);
    }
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

bool load_stream_send(struct cli_conn *conn, struct slice name, struct slice value,
                      struct rdb_form form, enum rdb_result *out_read, uint32_t *out_unanswered)
{
    struct reading reading;
    struct sending sending = { .conn = conn, .name = name };
    *out_read = take(&reading, value, form);
    if (*out_read == RDB_OK) {
        sending.stream = reading.items.large;
        entries_send(&sending);
        head_send(&sending);
        groups_send(&sending);
        answers_take(&sending);
    }
    drop(&reading);
    *out_unanswered = sending.waiting;
    return !sending.is_failed;
}
