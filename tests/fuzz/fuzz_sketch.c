/*
 * fuzz_sketch.c — commands, diffs and pieces made of anything, for every kind of sketch.
 *
 * Each line of the input is a command of a sketch, or after a '!' records for the sketch at the key
 * `k`.  That sketch then has to survive its pieces, and RDB unless a piece has spoiled its cells.
 */
#include "base/memory_checksum.h"
#include "storage/values/sketch_encoding.h"
#include "types/generic/value_dispatch.h"
#include "unit/services/test_db.h"

enum { LINES_MAX = 24, WORDS_MAX = 16, BYTES_MAX = 1 << 20 };

static void run(struct test_db *db, struct slice line)
{
    struct slice argv[WORDS_MAX];
    uint32_t argc = 0;
    for (size_t at = 0; at <= line.size && argc < WORDS_MAX; at += argv[argc++].size + 1) {
        const char *end = memchr(line.data + at, ' ', line.size - at);
        argv[argc] = slice_make(line.data + at,
                                end != NULL ? (size_t)(end - line.data) - at : line.size - at);
    }
    const struct command *command = command_lookup(argv[0]);
    if (command != NULL && sketch_kind_of(type_of_opcode(command->opcode)) != NULL) {
        test_db_run(db, argc, argv);
    }
}

static struct items_large *sketch_at_k(struct test_db *db)
{
    struct slice key = slice_from("k");
    struct kv *kv = db->keyspace.partitions[keyspace_partition(&db->keyspace, key)];
    const struct kv_entry *entry = kv_peek(kv, key, kv_hash(kv, key));
    return entry != NULL ? kv_entry_large(entry) : NULL;
}

/* Returns true if the records were a piece. */
static bool take(struct items_large *large, struct slice records)
{
    bool is_piece = sketch_check_piece(large->type, records);
    if (is_piece) {
        sketch_read_piece(large, records);
    } else {
        (void)sketch_apply_diff(large, records);
    }
    return is_piece;
}

static void copy_by_pieces(const struct items_large *large)
{
    struct items_large *copy = items_large_new(large->type, large->heap);
    CLEANUP(buffer_free) struct buffer piece = { 0 };
    uint32_t cost = 0;
    for (uint64_t rank = 0; rank < items_large_count(large); piece.size = 0) {
        rank += sketch_write_piece(large, rank, 2000, &piece);
        ASSERT(take(copy, buffer_slice(&piece)));
    }
    ASSERT(items_large_count(copy) == items_large_count(large));
    ASSERT(sketch_digest(copy, 0, &cost) == sketch_digest(large, 0, &cost));
    items_large_unref(copy);
}

static void copy_by_rdb(struct items_large *large, bool is_spoiled)
{
    CLEANUP(buffer_free) struct buffer first = { 0 };
    CLEANUP(buffer_free) struct buffer second = { 0 };
    rdb_put_items(&first, &(struct items){ .type = large->type, .large = large });
    struct rdb_reader reader = { .rest = buffer_slice(&first), .bytes_left = UINT64_MAX };
    struct rdb_loaded loaded;
    struct rdb_form form;
    ASSERT(rdb_take_form(&reader, &form) == RDB_OK);
    if (rdb_load(&loaded, &reader, form) == RDB_OK) {
        rdb_put_items(&second, &loaded.items);
    }
    ASSERT(is_spoiled || slice_equal(buffer_slice(&first), buffer_slice(&second)));
    rdb_unload(&loaded);
    ASSERT(loaded.memory_bytes == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct test_db db;
    test_db_init(&db);
    bool is_spoiled = false;
    for (size_t at = 0, lines = 0; at < size && lines < LINES_MAX; lines++) {
        const uint8_t *end = memchr(data + at, '\n', size - at);
        struct slice line =
            slice_make(data + at, end != NULL ? (size_t)(end - data) - at : size - at);
        at += line.size + 1;
        struct items_large *large = sketch_at_k(&db);
        if (!slice_begins(line, "!")) {
            run(&db, line);
        } else if (large != NULL) {
            struct slice key = slice_from("k");
            struct kv *kv = db.keyspace.partitions[keyspace_partition(&db.keyspace, key)];
            large = kv_edit_begin(kv, key, kv_hash(kv, key));
            is_spoiled |= take(large, slice_make(line.data + 1, line.size - 1));
            kv_edit_end(kv, key, kv_hash(kv, key), ++db.index);
        }
    }
    struct items_large *large = sketch_at_k(&db);
    if (large != NULL && sketch_bytes(sketch_of(large)) <= BYTES_MAX) {
        copy_by_pieces(large);
        copy_by_rdb(large, is_spoiled);
    }
    test_db_deinit(&db);
    ASSERT(seals_broken == 0);
    return 0;
}
