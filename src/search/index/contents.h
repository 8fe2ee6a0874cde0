/*
 * contents.h — the structures of an index, for the files of this folder.
 *
 *   words, tags, missing fields   postings of terms (terms.h)
 *   numbers, positions            a counted B+ tree for each field, by value or geohash
 *   vectors                       vector/vectors.h
 *
 * All of them name documents by id, and may name those that a query must not see: index_sees
 * decides.  A document in turn keeps its terms and numbers.  These serve to remove it, to find
 * phrases, and to test it against a range that has too many documents to be read.
 */
#pragma once

#include "base/endian.h"
#include "base/list.h"
#include "search/index/index.h"
#include "search/index/terms.h"
#include "search/vector/vectors.h"

#define GENERATION_NEVER UINT64_MAX

enum document_part {
    DOCUMENT_KEY,
    /* For fields with numbers, positions or a text to sort by: u16 field, u32 size, those. */
    DOCUMENT_VALUES,
    /* The ids of its terms in their order, as varints; 0 ends each text. */
    DOCUMENT_TERMS,
    /* Ascending u64 for the terms that reach POSTING_FREQUENT: id << 32 | frequency. */
    DOCUMENT_FREQUENCIES,
    DOCUMENT_PARTS,
};

enum { DOCUMENT_VALUES_HEADER_BYTES = 6 };

struct index_document {
    struct chain_link link;                /* by key, until it ends; its id is not 0 */
    struct list node;                      /* in its partition, and then among the ended */
    uint64_t ended;                        /* the first generation without it */
    uint64_t digest;                       /* of its indexed values */
    uint64_t version, expire_ms, stale_ms; /* updated in place if the digest is unchanged */
    float top_frequency;                   /* of its stems, for TFIDF */
    uint32_t ends[DOCUMENT_PARTS];
    char bytes[];
};

/* What a query needs of every match, in an array, so that it rarely touches the document. */
struct index_slot {
    struct index_document *document; /* NULL: unused, or still being written */
    uint64_t born;                   /* GENERATION_NEVER without a fit document */
    uint64_t key_order;              /* terms_abbreviate of the key, after the common prefix */
    union {
        uint32_t length; /* its words */
        uint32_t next_unused;
    };
    uint16_t partition;
    bool has_ended;
    bool is_excluded; /* no failure: it is kept only because it will go stale */
};

struct index_counts {
    uint64_t documents, failures, words;
};

struct index_partition {
    struct list documents;
    struct index_counts counts;
};

struct index_field {
    struct tree sorted;      /* NUMERIC and GEO */
    struct vectors *vectors; /* NULL unless it is an indexed VECTOR */
};

/* The writer's buffers. */
struct index_draft {
    struct buffer input; /* the values of the record */
    struct buffer word;
    struct buffer parts[DOCUMENT_PARTS];
    uint64_t digest;
    uint32_t length;
    float top_frequency;
};

struct search_index {
    const struct search_schema *schema;
    uint64_t bytes; /* without vectors */
    struct tree_heap heap;
    uint64_t generation;
    bool is_writing;

    struct room_array slots; /* by id */
    uint32_t first_unused;   /* 0: none */
    struct chains keys;
    size_t common_prefix_bytes; /* of all keys */
    struct index_partition *partitions;
    uint32_t partition_count;
    struct tree expiring, going_stale; /* current documents by time; the value is the partition */
    struct list ended;                 /* documents that closed views have left behind */
    struct list views;                 /* the oldest first */
    uint64_t documents;                /* current and fit */

    struct terms terms;
    struct index_field *fields;
    uint32_t worked_field; /* graphs take turns in index_work */
    struct index_draft draft;
    struct buffer failure, failure_key;
    /* Where index_defrag goes on. */
    uint32_t defrag_part;
    uint64_t defrag_rank;
};

static inline struct index_slot *index_slot(const struct search_index *index, uint32_t id)
{
    return room_at(&index->slots, id, sizeof(struct index_slot));
}

/* The key's current document, which may be unfit.  NULL: it has none. */
struct index_document *index_find(const struct search_index *index, struct slice key);
struct index_counts index_counts(const struct search_index *index,
                                 const struct index_partitions *partitions);

static inline struct slice document_part(const struct index_document *document,
                                         enum document_part part)
{
    uint32_t begin = part == 0 ? 0 : document->ends[part - 1];
    return slice_make(document->bytes + begin, document->ends[part] - begin);
}

/* Its data is NULL if the field has none. */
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

/* The documents of one generation.  Those that it sees stay in memory while it is open. */
struct index_view {
    struct list node;
    struct list ended; /* ended documents that this view still sees */
    struct search_index *index;
    const struct index_partitions *partitions;
    struct pace *pace;
    uint64_t generation;
    uint64_t now_ms;
    uint32_t id_end;  /* every visible id is lower */
    bool has_expired; /* some documents may be past their expiry */
};

void index_view_open(struct index_view *view, struct search_index *index,
                     const struct index_partitions *partitions, uint64_t now_ms, struct pace *pace);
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

/* Walks over a tree as it was at the beginning, whatever happens during pauses. */
struct index_walk {
    struct tree_heap *heap;
    struct tree shared;
    struct tree_walk walk;
};

/* From the first item that is not below (order, key). */
void index_walk_begin(struct index_walk *walk, struct search_index *index, const struct tree *tree,
                      uint64_t order, struct slice key);
void index_walk_end(struct index_walk *walk);
