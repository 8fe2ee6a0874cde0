/*
 * cmd_readout.c — READOUT: a partition as it was at one moment, piece by piece, for backups.
 *
 *   READOUT key                   begins to read the partition in which the key would lie
 *   READOUT key ticket piece      goes on with piece 1, 2, 3 ...
 *
 * The answer is a map: `partition` and how many `partitions` there are, the `ticket`, 0 with the
 * last piece, how many `keys` begin in the piece, and the piece as `data`.  The pieces of a
 * partition, one behind the other, are what stands in an RDB file between its head and its end.  A
 * piece ends anywhere.  Partition 0 has the libraries and the loaded scripts, too.
 *
 * It is answered like any read of the key: by the partition's leader, whichever node is asked, and
 * showing all that was acknowledged before.  A piece can be had once: when an answer was lost, or
 * another node leads the partition now, that is read anew.
 *
 * Read next: storage/snapshot/readouts.h, rdb_value.h, rdb_file.h.
 */
#include "base/text.h"
#include "command/args.h"
#include "command/catalog/catalog.h"
#include "command/command_table.h"
#include "rdb/rdb_file.h"
#include "rdb/rdb_value.h"
#include "storage/kv/kv_entry.h"
#include "storage/kv/kv_seal.h"

enum { ARGC_BEGIN = 2, ARGC_GO_ON = 4 };

int readout_prepare(struct command_ctx *ctx)
{
    uint64_t number = 0;
    ctx->consistency = CONSISTENCY_STRONG; /* whatever the default is */
    if (ctx->argc != ARGC_BEGIN && ctx->argc != ARGC_GO_ON) {
        return args_syntax_error(ctx);
    }
    for (uint32_t i = ARGC_BEGIN; i < ctx->argc; i++) {
        if (!text_to_u64(ctx->argv[i], &number)) {
            reply_error(ctx->reply, "ERR value is not an integer or out of range");
            return 1;
        }
    }
    return 0;
}

static bool has_expiring_fields(const struct kv_entry *entry)
{
    struct items items;
    if (kv_entry_type(entry) != KV_HASH) {
        return false;
    }
    items_of(&items, entry);
    return items_first_expiry(&items) != KV_NO_EXPIRY;
}

/* All of a record but its value. */
static void put_head(struct readout *readout, const struct kv_entry *entry, struct buffer *out)
{
    struct slice key = kv_entry_key(entry);
    uint32_t database = database_of(key);
    if (database != readout->database) {
        rdb_put_database(out, database);
        readout->database = database;
    }
    if (kv_entry_expire_ms(entry) != KV_NO_EXPIRY) {
        rdb_put_expiry(out, kv_entry_expire_ms(entry));
    }
    if (has_expiring_fields(entry)) {
        rdb_put_expiring_form(out);
    } else {
        rdb_put_form(out, kv_entry_type(entry));
    }
    rdb_put_string(out, database_bare(key));
}

/* More of a long string, from *offset on; false: that was the rest. */
static bool put_text_part(const struct kv_entry *entry, uint64_t *offset, struct buffer *out)
{
    struct kv_scratch scratch;
    struct slice text = kv_entry_value_unchecked(entry, &scratch);
    size_t size =
        text.size - *offset < READOUT_PIECE_BYTES ? text.size - *offset : READOUT_PIECE_BYTES;
    kv_entry_check_part(entry, *offset, size);
    buffer_append(out, text.data + *offset, size);
    *offset += size;
    return *offset < text.size;
}

/* More of the large value that is open; false: none is. */
static bool put_part(struct kv_view *view, struct buffer *out)
{
    uint64_t *rank = NULL;
    const struct kv_entry *entry = kv_view_part(view, &rank);
    if (entry == NULL) {
        return false;
    }
    if (kv_entry_type(entry) == KV_STRING) {
        if (!put_text_part(entry, rank, out)) {
            kv_view_part_end(view);
        }
        return true;
    }
    struct items items;
    items_of(&items, entry);
    *rank = database_is_catalog(kv_entry_key(entry))
                ? catalog_put_records(entry, *rank, READOUT_PIECE_BYTES, out)
                : rdb_put_part(out, &items, *rank, READOUT_PIECE_BYTES - out->size);
    if (*rank == items_count(&items)) {
        kv_view_part_end(view);
    }
    return true;
}

static void put_entry(struct readout *readout, const struct kv_entry *entry, struct buffer *out)
{
    put_head(readout, entry, out);
    if (kv_entry_type(entry) == KV_STRING) {
        struct kv_scratch scratch;
        size_t size = kv_entry_value_unchecked(entry, &scratch).size;
        if (size > VALUE_BYTES_MAX) {
            rdb_put_length(out, size);
            kv_view_part_begin(readout->view, entry);
        } else {
            rdb_put_string(out, kv_entry_value(entry, &scratch));
        }
        return;
    }
    struct items items;
    items_of(&items, entry);
    rdb_put_count(out, &items);
    if (kv_entry_large(entry) != NULL) {
        kv_view_part_begin(readout->view, entry);
    } else {
        (void)rdb_put_part(out, &items, 0, SIZE_MAX);
    }
}

/* Counts the keys that begin in it.  False: this was the last piece. */
static bool put_piece(struct readout *readout, struct buffer *out, uint32_t *keys)
{
    while (*keys < READOUT_PIECE_KEYS && out->size < READOUT_PIECE_BYTES) {
        if (put_part(readout->view, out)) {
            continue;
        }
        const struct kv_entry *entry = kv_view_next(readout->view);
        if (entry == NULL || !kv_entry_check(entry)) {
            return false;
        }
        if (!database_is_catalog(kv_entry_key(entry))) {
            put_entry(readout, entry, out);
            *keys += 1;
        } else if (kv_entry_large(entry) != NULL) {
            kv_view_part_begin(readout->view, entry);
        } else if (!database_is_piece(kv_entry_key(entry))) {
            (void)catalog_put_records(entry, 0, SIZE_MAX, out);
        }
    }
    return true;
}

static struct readout *find(struct command_ctx *ctx, uint32_t partition)
{
    struct readouts *readouts = &ctx->keyspace->readouts;
    uint64_t ticket = 0;
    uint64_t piece = 0;
    if (ctx->argc == ARGC_BEGIN) {
        struct kv *kv = ctx->keyspace->partitions[partition];
        struct readout *begun = readout_begin(readouts, kv, partition, ctx->seed >> 1, ctx->now_ms);
        if (begun == NULL) {
            reply_error(ctx->reply, "BUSY this partition is being read out, or too many are");
        }
        return begun;
    }
    bool is_number = text_to_u64(ctx->argv[2], &ticket) && text_to_u64(ctx->argv[3], &piece);
    struct readout *found = is_number ? readout_find(readouts, ticket, piece) : NULL;
    if (found == NULL || found->partition != partition) {
        reply_error(ctx->reply, "NOREADOUT no such piece (any more): begin the partition anew");
        return NULL;
    }
    return found;
}

void readout_command(struct command_ctx *ctx)
{
    uint32_t partition = keyspace_partition(ctx->keyspace, ctx->argv[1]);
    struct readout *readout = find(ctx, partition);
    if (readout == NULL) {
        return;
    }
    struct buffer piece = { 0 };
    uint64_t ticket = readout->ticket;
    uint32_t keys = 0;
    readout->piece += 1;
    readout->used_ms = ctx->now_ms;
    uint64_t broken = seals_broken;
    if (!put_piece(readout, &piece, &keys) || seals_broken != broken) {
        readout_end(&ctx->keyspace->readouts, readout);
        ticket = 0;
    }
    reply_map(ctx->reply, 5);
    reply_text(ctx->reply, "partition");
    reply_integer(ctx->reply, partition);
    reply_text(ctx->reply, "partitions");
    reply_integer(ctx->reply, ctx->keyspace->count);
    reply_text(ctx->reply, "ticket");
    reply_integer(ctx->reply, (int64_t)ticket);
    reply_text(ctx->reply, "keys");
    reply_integer(ctx->reply, keys);
    reply_text(ctx->reply, "data");
    reply_bulk(ctx->reply, buffer_slice(&piece));
    buffer_free(&piece);
}
