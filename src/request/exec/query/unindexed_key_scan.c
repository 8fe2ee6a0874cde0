/*
 * unindexed_key_scan.c — finds the documents of partitions that are not indexed yet, by scanning
 * their keys.
 *
 * So FT.INFO and FT.DROPINDEX with DD need not wait for the index build, which may have stopped for
 * lack of memory.
 */
#include "request/exec/query/query_internal.h"

#include "base/wire_reader.h"
#include "search/result/index_filter_evaluation.h"
#include "storage/kv/kv_entry.h"
#include "storage/snapshot/cold_value_reads.h"

enum { SCAN_KEYS = 128, KEY_WORK_BYTES = 64 };

struct walk {
    struct query_part *part;
    uint32_t partition;
    uint64_t position;
    /* Copies of the keys that the last scan step found, each after its size.  They are copied
     * because their entries may be freed while the job is paused. */
    struct buffer keys;
    struct cold_page page;
};

static const struct kv *keys_of(const struct walk *walk)
{
    return walk->part->queries->shard->keyspace.partitions[walk->partition];
}

/* Collects the next batch of keys that match the index's prefixes.  Returns false if there are no
 * more, or if the job was cancelled. */
static bool walk_next(struct walk *walk, const struct index_partitions *unbuilt)
{
    const struct search_schema *schema = walk->part->index->schema;
    uint32_t end = walk->part->queries->shard->keyspace.count;
    while (walk->position == 0 && ++walk->partition < end &&
           !index_partitions_has(unbuilt, walk->partition)) {
    }
    if (walk->partition == end) {
        return false;
    }
    const struct kv_entry *entries[SCAN_KEYS + KV_SCAN_SLACK];
    uint32_t count = kv_scan_database(keys_of(walk), /* database= */ 0, &walk->position, SCAN_KEYS,
                                      entries, ARRAY_COUNT(entries));
    walk->keys.size = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct slice key = kv_entry_key(entries[i]);
        if (database_of(key) == 0 && search_schema_covers(schema, database_bare(key))) {
            buffer_append_sized(&walk->keys, key);
        }
    }
    return pace_spend(&walk->part->job.pace,
                      (size_t)count * (KEY_WORK_BYTES + schema->prefix_count));
}

static bool is_document(const struct walk *walk, struct slice key, bool must_fit)
{
    struct query_part *part = walk->part;
    const struct kv *kv = keys_of(walk);
    uint64_t now_ms = part->barrier.now_ms;
    struct search_record record;
    const struct kv_entry *head = kv_find_head(kv, key, kv_hash(kv, key), now_ms);
    if (head != NULL && kv_entry_is_stub(head) && !must_fit) {
        return record_has_type(part->index->schema, head);
    }
    if (!record_open(&record, part->index->schema, kv_find(kv, key, kv_hash(kv, key), now_ms),
                     now_ms)) {
        return false;
    }
    if (must_fit) {
        search_filter_apply(part->index->schema, key, &record, &part->job.pace);
    }
    bool is_one = !must_fit || index_accepts(part->index->contents, &record, &part->job.pace);
    record_close(&record);
    return is_one;
}

struct index_partitions unbuilt_others(const struct query_part *part,
                                       const struct index_partitions *unbuilt)
{
    struct index_partitions built = part->call->partitions;
    for (size_t i = 0; i < ARRAY_COUNT(built.bits); i++) {
        built.bits[i] &= ~unbuilt->bits[i];
    }
    return built;
}

uint64_t unbuilt_count(struct query_part *part, const struct index_partitions *unbuilt)
{
    struct walk walk = { part, .partition = UINT32_MAX };
    uint64_t documents = 0;
    while (walk_next(&walk, unbuilt)) {
        for (struct wire keys = wire_of(buffer_slice(&walk.keys)); keys.left.size > 0;) {
            documents += is_document(&walk, wire_text(&keys), /* must_fit= */ false);
        }
    }
    buffer_free(&walk.keys);
    return documents;
}

static void await_value(struct walk *walk, struct slice key, struct wire behind)
{
    const struct keyspace *keyspace = &walk->part->queries->shard->keyspace;
    while (UNLIKELY(keyspace->cold_reads != NULL) &&
           cold_page_begin(&walk->page, keyspace, walk->partition, key)) {
        while (behind.left.size > 0 && !cold_page_is_full(&walk->page)) {
            cold_page_add(&walk->page, keyspace, walk->partition, wire_text(&behind));
        }
        query_job_await(&walk->part->job, &walk->page);
    }
}

/* Appends the key to the answer if it is a document, with its version as clients see it.  It need
 * not be examined if it still has the version `known`, which is 0 if there is none. */
static void list_document(const struct walk *walk, struct slice key, uint64_t known)
{
    struct query_part *part = walk->part;
    const struct kv *kv = keys_of(walk);
    const struct kv_entry *head = kv_find_head(kv, key, kv_hash(kv, key), part->barrier.now_ms);
    if (head == NULL) {
        return;
    }
    /* The job may pause while it examines the value, so the version is read first. */
    uint64_t version = kv_entry_version(head);
    uint64_t offset = kv_import_record(kv).version_offset;
    if ((known != 0 && version == known) || is_document(walk, key, /* must_fit= */ true)) {
        buffer_append_sized(&part->answer, key);
        if (feature_is_on(part->call->version, FEATURE_DOCUMENT_VERSIONS)) {
            buffer_append_varint(&part->answer, offset + version);
        }
    }
}

void list_indexed_document(struct query_part *part, uint32_t partition, struct slice key,
                           uint64_t version)
{
    list_document(&(struct walk){ part, .partition = partition }, key, version);
}

void unbuilt_list(struct query_part *part, const struct index_partitions *unbuilt)
{
    struct walk walk = { part, .partition = UINT32_MAX };
    while (part->answer.size < QUERY_KEYS_BYTES && walk_next(&walk, unbuilt)) {
        for (struct wire keys = wire_of(buffer_slice(&walk.keys)); keys.left.size > 0;) {
            struct slice key = wire_text(&keys);
            await_value(&walk, key, keys);
            list_document(&walk, key, /* known= */ 0);
        }
    }
    buffer_free(&walk.keys);
}
