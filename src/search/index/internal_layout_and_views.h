/*
 * internal_layout_and_views.h — the internal data structures of a search index, shared by the files
 * of this folder.
 *
 *    words, tags, missing fields   postings of terms (term_dictionary.h)
 *    numbers, positions            a counted B+ tree for each field, by value or geohash
 *    vectors                       vector/vectors.h
 *
 * All of these refer to documents by id, and may include documents that a query must not see;
 * index_sees decides that.  Each document also stores its own terms and numbers.  They are used to
 * remove the document, to find phrases, and to test the document against a range that is too large
 * to read.
 */
#pragma once

#include "base/endian.h"
#include "base/list.h"
#include "search/index/index.h"
#include "search/index/term_dictionary.h"
#include "search/vector/vectors.h"

#define GENERATION_NEVER UINT64_MAX

enum document_part {
    DOCUMENT_KEY,
    /* The values of numeric and geo fields, and of sortable texts.  Each field is stored as a u16
     * field number, a u32 size and the values. */
    DOCUMENT_VALUES,
    /* The ids of the document's terms in order of appearance, as varints.  A 0 ends each text. */
    DOCUMENT_TERMS,
    /* The exact counts of terms that occur at least POSTING_FREQUENT times, as ascending u64
     * values: term id << 32 | frequency. */
    DOCUMENT_FREQUENCIES,
    DOCUMENT_PARTS,
};

enum { DOCUMENT_VALUES_HEADER_BYTES = 6 };

struct index_document {
    /* The link in the hash table by key, which also has the ended documents.  link.id is the
     * document's id, which is never 0. */
    struct chain_link link;
    /* The link in its partition's list of documents, or in a list of ended documents once it is
     * replaced or deleted. */
    struct list node;
    /* The first generation of the index in which the document is no longer visible. */
    uint64_t ended;
    /* A hash of the document's indexed values. */
    uint64_t digest;
    /* The key's version, its expiry time and its next field expiry.  They are updated in place if a
     * write changes no indexed value, and no open view would see a difference. */
    uint64_t version, expire_ms, stale_ms;
    /* The highest weighted frequency of any stem in the document, for TFIDF. */
    float top_frequency;
    uint32_t ends[DOCUMENT_PARTS];
    char bytes[];
};

/* The data that a query needs for every match.  It is kept in an array by id, so that a query
 * rarely has to touch the document itself. */
struct index_slot {
    /* The document, or NULL if the id is unused or the document is still being written. */
    struct index_document *document;
    /* The first version (generation) of the index in which the document is visible, or
     * GENERATION_NEVER if this id has no searchable document. */
    uint64_t born;
    /* The first eight bytes of the key after the index's common prefix, as a number for fast
     * sorting (terms_abbreviate). */
    uint64_t key_order;
    union {
        /* The number of words in the document. */
        uint32_t length;
        uint32_t next_unused;
    };
    uint16_t partition;
    bool has_ended;
    /* True if the index's FILTER excludes the key, which is not an indexing failure.  The document
     * exists only so that a field's expiry triggers reindexing. */
    bool is_excluded;
};

struct index_counts {
    uint64_t documents, failures, words;
};

struct index_partition {
    struct list documents;
    struct index_counts counts;
};

struct index_field {
    /* The document ids sorted by value, for a NUMERIC or GEO field. */
    struct tree sorted;
    /* The field's vectors, or NULL unless it is an indexed VECTOR field. */
    struct vectors *vectors;
};

/* Scratch buffers in which a write assembles the new document. */
struct index_scratch {
    /* The field values read from the key, in the format described in inverted_index_update.c. */
    struct buffer input;
    struct buffer word;
    struct buffer parts[DOCUMENT_PARTS];
    uint64_t digest;
    uint32_t length;
    float top_frequency;
};

struct search_index {
    const struct search_schema *schema;
    /* The memory used by the index, not counting vectors. */
    uint64_t bytes;
    struct tree_heap heap;
    uint64_t generation;
    bool is_writing;

    /* A struct index_slot for each document id. */
    struct paged_array slots;
    /* The head of the list of free document ids, or 0 if the list is empty. */
    uint32_t first_unused;
    struct chains keys;
    /* The length of the prefix that all indexed keys have in common. */
    size_t common_prefix_bytes;
    struct index_partition *partitions;
    uint32_t partition_count;
    /* The current documents, sorted by the expiry time of their key and of their next hash field.
     * An item's value is the partition. */
    struct tree expiring, going_stale;
    /* Replaced or deleted documents that were kept for a query's snapshot (view) that has since
     * closed.  They wait to be freed. */
    struct list ended;
    /* The open views (snapshots used by queries), oldest first. */
    struct list views;
    /* The number of current, searchable documents. */
    uint64_t documents;

    struct terms terms;
    struct index_field *fields;
    /* The vector field that index_work served last.  The fields' HNSW graphs are served
     * round-robin. */
    uint32_t worked_field;
    struct index_scratch scratch;
    struct buffer failure, failure_key;
    /* The position at which index_defrag resumes. */
    uint32_t defrag_part;
    uint64_t defrag_rank;
};

static inline struct index_slot *index_slot(const struct search_index *index, uint32_t id)
{
    return paged_array_at(&index->slots, id, sizeof(struct index_slot));
}

/* Returns the document that the key has in a generation, which is the current one or that of an
 * open view, or else NULL.  Only the current one may be a placeholder for an unfit value. */
struct index_document *index_find(const struct search_index *index, struct slice key,
                                  uint64_t generation);
struct index_counts index_counts(const struct search_index *index,
                                 const struct index_partitions *partitions);

static inline struct slice document_part(const struct index_document *document,
                                         enum document_part part)
{
    uint32_t begin = part == 0 ? 0 : document->ends[part - 1];
    return slice_make(document->bytes + begin, document->ends[part] - begin);
}

/* Returns the values that the document stores for a field.  The slice's data is NULL if there are
 * none. */
static inline struct slice document_values(const struct index_document *document, uint32_t field)
{
    struct slice all = document_part(document, DOCUMENT_VALUES);
    for (const char *at = all.data; at < all.data + all.size;) {
        struct slice values = { at + DOCUMENT_VALUES_HEADER_BYTES, load_u32(at + 2) };
        if (load_u16(at) == field) {
            return values;
        }
        at = values.data + values.size;
    }
    return (struct slice){ 0 };
}

static inline double document_number(const char *at)
{
    double number = 0;
    memcpy(&number, at, sizeof(number));
    return number;
}

/* ── views ───────────────────────────────────────────────────────────────────────────────────── */

/* A snapshot of the index at one generation, used by a query.  The documents that it can see stay
 * in memory while it is open. */
struct index_view {
    struct list node;
    /* Replaced or deleted documents that are kept because this snapshot of the index can still see
     * them. */
    struct list ended;
    struct search_index *index;
    const struct index_partitions *partitions;
    struct pace *pace;
    uint64_t generation;
    uint64_t now_ms;
    /* An upper bound on document ids: every id visible in this snapshot of the index is lower. */
    uint32_t id_end;
    /* True if some documents may have expired by now_ms, so that expiry has to be checked. */
    bool has_expired;
};

void index_view_open(struct index_view *view, struct search_index *index,
                     const struct index_view *as_of, const struct index_partitions *partitions,
                     uint64_t now_ms, struct pace *pace);
void index_view_close(struct index_view *view);

static inline bool index_sees(const struct index_view *view, uint32_t id)
{
    const struct index_slot *slot = index_slot(view->index, id);
    if (slot->born > view->generation || !index_partitions_has(view->partitions, slot->partition)) {
        return false;
    }
    if (LIKELY(!slot->has_ended && !view->has_expired)) {
        return true;
    }
    const struct index_document *document = slot->document;
    return document->ended > view->generation &&
           (document->expire_ms == KV_NO_EXPIRY || document->expire_ms > view->now_ms);
}

/* An iterator over a copy-on-write snapshot of a tree, so that writes during a yield do not affect
 * it. */
struct index_walk {
    struct tree_heap *heap;
    struct tree shared;
    struct tree_walk walk;
};

/* Starts iterating over a snapshot of `tree` at the first item that is not less than (order,
 * key). */
void index_walk_begin(struct index_walk *walk, struct search_index *index, const struct tree *tree,
                      uint64_t order, struct slice key);
void index_walk_end(struct index_walk *walk);
