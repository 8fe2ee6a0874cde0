/*
 * index_info.c — FT.INFO: each node's statistics of a search index, and their sum.
 *
 * Applications derive the names of new keys from num_docs, so it must never be too low.  Where the
 * index is still being built, the keys themselves are counted, including those that will turn out
 * not to be indexable.
 *
 * Sizes are those of one copy of the data: a node reports only the share of the partitions that it
 * was asked for.
 */
#include "request/exec/query/query_internal.h"

#include "base/compare.h"
#include "base/wire_reader.h"

/* The statistics that each node sends, in wire order.  Those before TERMS are summed over the
 * nodes; for the others the maximum is taken. */
enum figure {
    DOCUMENTS,
    FAILURES,
    POSTINGS,
    BYTES,
    VECTOR_BYTES,
    VECTOR_BACKLOG,
    TERMS,
    /* The share of the index that is not built yet, in thousandths. */
    UNBUILT,
    LACKS_ROOM,
    FIGURES,
};

enum { WHOLE = 1000 };

struct totals {
    uint64_t of[FIGURES];
    struct slice failure, failure_key;
};

/* ── a part ──────────────────────────────────────────────────────────────────────────────────── */

void query_info_write(struct query_part *part, const struct index_partitions *unbuilt)
{
    struct index_partitions built = unbuilt_others(part, unbuilt);
    uint64_t documents = index_count(part->index->contents, part->snapshot->contents, &built,
                                     part->barrier.now_ms, &part->job.pace);
    documents += unbuilt_count(part, unbuilt);
    struct index_info info = index_info(part->index->contents, &part->call->partitions);
    struct index_progress progress = local_index_progress(part->index);
    uint64_t all = index_info(part->index->contents, NULL).documents;
    double share = all > 0 ? (double)info.documents / (double)all : 1;
    bool is_building = query_partitions_meet(unbuilt, 0, part->queries->shard->keyspace.count);
    const uint64_t figures[FIGURES] = {
        [DOCUMENTS] = documents,
        [FAILURES] = info.failures,
        [POSTINGS] = (uint64_t)(share * (double)info.postings),
        [BYTES] = (uint64_t)(share * (double)progress.bytes),
        [VECTOR_BYTES] = (uint64_t)(share * (double)info.vector_bytes),
        [VECTOR_BACKLOG] = info.vector_backlog,
        [TERMS] = info.terms,
        [UNBUILT] = is_building ? max_u64((uint64_t)((1 - progress.built) * (double)WHOLE), 1) : 0,
        [LACKS_ROOM] = is_building && progress.lacks_room,
    };
    for (size_t i = 0; i < FIGURES; i++) {
        buffer_append_varint(&part->answer, figures[i]);
    }
    buffer_append_sized(&part->answer, info.failure);
    buffer_append_sized(&part->answer, database_bare(info.failure_key));
}

/* ── the reply ───────────────────────────────────────────────────────────────────────────────── */

/* Adds one node's statistics to the totals.  Returns false if its answer is malformed. */
static bool add_part(struct totals *totals, struct slice answer)
{
    struct wire wire = wire_of(answer);
    for (size_t i = 0; i < FIGURES; i++) {
        uint64_t figure = wire_number(&wire);
        totals->of[i] = i < TERMS ? totals->of[i] + figure : max_u64(totals->of[i], figure);
    }
    struct slice failure = wire_text(&wire);
    struct slice key = wire_text(&wire);
    if (failure.size > 0) {
        totals->failure = failure;
        totals->failure_key = key;
    }
    return !wire.has_failed && totals->of[UNBUILT] <= WHOLE;
}

static void reply_ratio(struct reply *reply, const char *name, uint64_t amount, uint64_t per)
{
    reply_field_double(reply, name, per > 0 ? (double)amount / (double)per : 0);
}

static void reply_errors(const struct totals *totals, struct reply *reply)
{
    reply_text(reply, "Index Errors");
    reply_map(reply, 4);
    reply_field_integer(reply, "indexing failures", totals->of[FAILURES]);
    reply_text(reply, "last indexing error");
    reply_bulk(reply, totals->failure);
    reply_text(reply, "last indexing error key");
    reply_bulk(reply, totals->failure_key);
    reply_field_text(reply, "background indexing status",
                     totals->of[LACKS_ROOM] != 0 ? "OOM failure" : "OK");
}

/* Writes the reply to FT.INFO.  node-redis 4 reads the fields by position, so the sizes of
 * structures that only Redis has are kept, as zeros. */
static void reply_totals(const struct search_schema *schema, const struct totals *totals,
                         bool is_resp3, struct reply *reply)
{
    enum { PAIRS = 23, MIB = 1 << 20 };
    const uint64_t *of = totals->of;
    uint64_t other_bytes = of[BYTES] - min_u64(of[BYTES], of[VECTOR_BYTES]);
    reply_map(reply, SEARCH_SCHEMA_INFO_PAIRS + PAIRS + (uint32_t)schema->has_own_stop_words);
    search_schema_describe(schema, is_resp3, reply);
    reply_field_integer(reply, "num_docs", of[DOCUMENTS]);
    reply_field_integer(reply, "max_doc_id", of[DOCUMENTS]);
    reply_field_integer(reply, "num_terms", of[TERMS]);
    reply_field_integer(reply, "num_records", of[POSTINGS]);
    reply_ratio(reply, "inverted_sz_mb", other_bytes, MIB);
    reply_ratio(reply, "vector_index_sz_mb", of[VECTOR_BYTES], MIB);
    reply_field_integer(reply, "total_inverted_index_blocks", 0);
    reply_field_double(reply, "offset_vectors_sz_mb", 0);
    reply_field_double(reply, "doc_table_size_mb", 0);
    reply_field_double(reply, "sortable_values_size_mb", 0);
    reply_field_double(reply, "key_table_size_mb", 0);
    reply_ratio(reply, "records_per_doc_avg", of[POSTINGS], of[DOCUMENTS]);
    reply_ratio(reply, "bytes_per_record_avg", other_bytes, of[POSTINGS]);
    reply_field_double(reply, "offsets_per_term_avg", 0);
    reply_field_double(reply, "offset_bits_per_record_avg", 0);
    reply_field_integer(reply, "hash_indexing_failures", of[FAILURES]);
    reply_field_integer(reply, "indexing", of[UNBUILT] != 0);
    reply_ratio(reply, "percent_indexed", WHOLE - of[UNBUILT], WHOLE);
    reply_text(reply, "gc_stats");
    reply_map(reply, 0);
    reply_text(reply, "cursor_stats");
    reply_map(reply, 0);
    if (schema->has_own_stop_words) {
        reply_text(reply, "stopwords_list");
        reply_array(reply, schema->stop_word_count);
        for (uint32_t i = 0; i < schema->stop_word_count; i++) {
            reply_bulk(reply, schema->stop_words[i]);
        }
    }
    reply_ratio(reply, "total_index_memory_sz_mb", of[BYTES], MIB);
    reply_field_integer(reply, "vector_backlog", of[VECTOR_BACKLOG]);
    reply_errors(totals, reply);
}

void query_info_reply(const struct search_schema *schema, const struct subquery *subqueries,
                      struct reply *reply)
{
    struct totals totals = { .failure = slice_from("N/A"), .failure_key = slice_from("N/A") };
    for (const struct subquery *at = subqueries; at != NULL; at = at->next) {
        if (!add_part(&totals, buffer_slice(&at->answer))) {
            reply_error(reply, queries_malformed);
            return;
        }
    }
    struct reply_shapes shapes = reply_either(reply);
    if (shapes.has_resp2) {
        reply_totals(schema, &totals, /* is_resp3= */ false, reply);
    }
    if (shapes.has_resp3) {
        reply_totals(schema, &totals, /* is_resp3= */ true, reply);
    }
}
