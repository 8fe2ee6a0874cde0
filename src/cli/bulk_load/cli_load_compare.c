/*
 * cli_load_compare.c — computes the digests by which values are compared, and compares very large
 * values.
 *
 * A very large value is read as a backup reads it: chunk by chunk, along with its whole partition.
 */
#include "base/compare.h"
#include "base/hash.h"
#include "base/text.h"
#include "cli/bulk_load/cli_chunk_parser.h"
#include "cli/bulk_load/cli_load.h"
#include "cli/import/cli_series_rules.h"
#include "storage/series/series_rules.h"

enum { PART_BYTES = 256 << 10, TRIES_MAX = 10 };

/* A collection is hashed while it is parsed.  Any other value is loaded into memory, and hashed in
 * one canonical encoding. */
bool load_digest(const struct rdb_record *record, uint64_t after_ms, struct rdb_digest *out)
{
    struct rdb_reader reader = { .rest = record->value, .bytes_left = UINT64_MAX };
    struct rdb_form form;
    if (load_form(record, &form) != RDB_OK || form.number == RDB_FORM_STRING) {
        return false;
    }
    *out = (struct rdb_digest){ .after_ms = after_ms, .sum = form.type };
    if (type_is_collection(form.type)) {
        return items_rdb_digest(&reader, form, out);
    }
    struct rdb_dialect dialect = rdb_own_dialect;
    struct rdb_loaded loaded;
    struct buffer part = { 0 };
    uint64_t cursor = 0;
    bool is_read = rdb_load(&loaded, &reader, form) == RDB_OK;
    dialect.is_for_comparison = true;
    if (is_read && record_is_series(record)) {
        /* Redis's DUMP has no rules. */
        struct series series = series_of(loaded.items.large);
        series_links_set(&series, SERIES_NO_LINKS);
    }
    for (bool has_more = is_read; has_more; has_more = cursor != 0) {
        part.size = 0;
        cursor = rdb_put_part(&part, &loaded.items, cursor, PART_BYTES, &dialect);
        out->sum = hash_key(buffer_slice(&part), out->sum);
        out->bytes += part.size;
    }
    const struct type_ops *ops = type_ops_of(form.type);
    if (is_read && loaded.items.large != NULL && ops->rdb_bytes != NULL) {
        /* DUMP refuses a value based on this estimate, which counts strings twice and adds framing
         * for each entry. */
        out->bytes = max_u64(out->bytes, ops->rdb_bytes(&loaded.items) / 2);
    }
    buffer_free(&part);
    rdb_unload(&loaded);
    return is_read;
}

/* ── very large values ───────────────────────────────────────────────────────────────────────── */

/* The result of looking up one key in a partition of the cluster. */
struct found {
    bool is_there, is_readable;
    uint64_t expire_ms;
    struct rdb_digest digest;
};

static void chunks_search(struct cli_chunk_parser *chunks, const struct rdb_record *wanted,
                          uint64_t after_ms, struct found *out)
{
    for (struct rdb_record record; cli_chunk_parser_next(chunks, &record) == RDB_FILE_RECORD;) {
        if (record.database == wanted->database && slice_equal(record.key, wanted->key)) {
            *out = (struct found){ .is_there = true, .expire_ms = record.expire_ms };
            out->is_readable = load_digest(&record, after_ms, &out->digest);
        }
    }
}

/* Reads the key's whole partition with the export command READOUT to find the key.  Returns false
 * with load->error set, or without an error if the read must be restarted. */
static bool partition_search(struct cli_load *load, const struct rdb_record *wanted,
                             uint64_t after_ms, struct cli_chunk_parser *chunks, struct found *out)
{
    char numbers[2][TEXT_I64_BYTES_MAX];
    struct slice args[4] = { slice_from("READOUT"), wanted->key };
    *out = (struct found){ .is_there = false };
    for (uint64_t chunk = 0; !chunks->has_last; chunk++) {
        args[3] = slice_make(numbers[1], text_from_u64(chunk, numbers[1]));
        const struct cli_reply *reply = load_ask(load, 0, args, chunk == 0 ? 2 : 4);
        if (reply == NULL) {
            return false;
        }
        if (reply->nodes[0].kind == CLI_ERROR) {
            return !slice_begins(cli_text(reply, 0), "NOREADOUT ") &&
                   cli_fail_text(load->error, cli_text(reply, 0));
        }
        uint32_t data = cli_map_find(reply, 0, "data");
        uint32_t ticket = cli_map_find(reply, 0, "ticket");
        if (data == 0 || ticket == 0) {
            return cli_fail(load->error, "the server's reply is not a piece of the partition; use "
                                         "the minidb-cli of its release");
        }
        args[2] = slice_make(numbers[0], text_from_i64(reply->nodes[ticket].integer, numbers[0]));
        cli_chunk_parser_add(chunks, cli_text(reply, data), reply->nodes[ticket].integer == 0);
        chunks_search(chunks, wanted, after_ms, out);
    }
    return true;
}

static void difference_count(struct cli_load *load, const struct rdb_record *record,
                             uint64_t after_ms, const struct found *found)
{
    struct rdb_digest digest = { 0 };
    bool is_missing = !load_digest(record, after_ms, &digest) || !found->is_there;
    bool is_equal = found->is_readable && digest.sum == found->digest.sum;
    if (!is_missing && is_equal && load_expiry_is(record->expire_ms, found->expire_ms)) {
        load->equal++;
        return;
    }
    uint64_t *counter = is_equal ? &load->changed_expiry : &load->different;
    load_differs(load, is_missing ? &load->missing : counter, record->database, record->key,
                 load_may_have_expired(record->expire_ms) ||
                     load_may_have_expired(is_missing ? digest.until_ms : 0));
}

bool load_compare_large(struct cli_load *load, const struct rdb_record *record)
{
    bool is_read = false;
    for (uint32_t i = 0; i < TRIES_MAX && !is_read && load->error->size == 0; i++) {
        uint64_t after_ms = cli_wall_ms() + LOAD_SLACK_MS;
        struct cli_chunk_parser chunks;
        struct found found;
        cli_chunk_parser_init(&chunks);
        is_read = partition_search(load, record, after_ms, &chunks, &found);
        cli_chunk_parser_deinit(&chunks);
        if (is_read) {
            difference_count(load, record, after_ms, &found);
        }
    }
    return is_read ||
           cli_fail(load->error,
                    "a partition cannot be read for the comparison; check the cluster with NODES");
}
