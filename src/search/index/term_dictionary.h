/*
 * term_dictionary.h — the term dictionary of a search index.
 *
 * A *term* is a word or a tag of one field, and exists as long as it has postings.  Words with the
 * same stem are linked across all fields.  So a word is stemmed only when it is new, and stems need
 * no postings of their own.
 *
 * A paused query refers to terms by id.  If an id is reused meanwhile, all documents of the new
 * term are too recent for that query to see.
 */
#pragma once

#include "base/compiler.h"
#include "search/index/chained_hash_table.h"
#include "search/index/postings.h"
#include "search/query/schema.h"

/* Pseudo field numbers.  The empty term of field TERMS_MISSING + n lists the documents that lack
 * field n, and TERMS_STOP_WORDS holds the stop words. */
enum { TERMS_MISSING = SEARCH_FIELDS_MAX, TERMS_STOP_WORDS = 2 * SEARCH_FIELDS_MAX };

struct term {
    /* The link in the hash table by text.  link.id is the term's id, which is never 0. */
    struct chain_link link;
    struct postings postings;
    /* The word's stem, or NULL if the term is not a word of a TEXT field. */
    struct stem *stem;
    /* The next term with the same stem. */
    struct term *sibling;
    /* The address of the pointer to this term in its stem's list. */
    struct term **previous;
    /* How often the term occurs in the document that is being indexed.  It is 0 at other times. */
    uint32_t occurrences;
    uint32_t size;
    uint16_t field;
    char text[] COUNTED_BY(size);
};

struct stem {
    struct chain_link link;
    struct term *terms;
    /* The number of documents with this stem in each partition, or NULL if they are few enough to
     * count on demand. */
    uint32_t *by_partition;
    /* The value of terms.batch when `documents` last changed, so that each document is counted only
     * once. */
    uint64_t counted_in;
    /* The number of documents that contain any term with this stem. */
    uint32_t documents;
    /* The stem's frequency in the document that was indexed last, weighted by field. */
    float frequency;
    uint32_t size;
    char text[] COUNTED_BY(size);
};

struct terms {
    const struct search_schema *schema;
    /* The allocator for trees.  Its counter also tracks all other memory of the dictionary. */
    struct tree_heap *heap;
    uint64_t seed;
    /* The stemmer for the index's language, or NULL until it is first needed. */
    struct sb_stemmer *stemmer;
    struct chains by_text, stems;
    /* A struct term pointer for each term id, which is NULL if the id is unused. */
    struct paged_array by_id;
    /* A stack of unused term ids, as uint32_t. */
    struct paged_array free_ids;
    /* The terms of real fields in sorted order, mapping (terms_order, text) to the term's id. */
    struct tree sorted;
    uint64_t postings;
    /* A counter that grows whenever a posting list changes, which invalidates cursors into posting
     * lists. */
    uint64_t edits;
    /* A counter that inverted_index_update.c increments before it adds or removes the postings of a
     * document. */
    uint64_t batch;
    /* The partition of the document whose postings are being added or removed.
     * inverted_index_update.c sets it. */
    uint32_t partition;
    uint32_t partition_count;
};

/* Returns the number of documents from which a stem keeps counts per partition, which then add at
 * most a quarter to the size of its postings.  The counts are dropped below half that number. */
static inline uint32_t terms_common_documents(const struct terms *terms)
{
    return 4 * terms->partition_count;
}

void terms_init(struct terms *terms, const struct search_schema *schema, struct tree_heap *heap,
                uint32_t partition_count, uint64_t seed);
/* Frees one term or one block of its postings.  Returns false when nothing is left except the tree
 * nodes that the heap still has to reclaim. */
bool terms_free_step(struct terms *terms);

/* Defragments terms, stems and postings from position *rank on, and advances *rank.  Returns true
 * when all are done. */
bool terms_defrag(struct terms *terms, struct mover *mover, uint64_t *rank);

static inline struct term *terms_at(const struct terms *terms, uint32_t id)
{
    return *(struct term **)paged_array_at(&terms->by_id, id, sizeof(struct term *));
}

/* Returns the field's term with this text, or NULL.  Here and in terms_find_stem, the text must
 * already be case-folded. */
struct term *terms_find(const struct terms *terms, uint32_t field, struct slice text);
const struct stem *terms_find_stem(struct terms *terms, struct slice word, const char *language);
/* Returns the field's term with this text, creating it if necessary; a new term must then be passed
 * to terms_post.  Returns NULL if the text is a stop word or too long. */
struct term *terms_intern(struct terms *terms, uint32_t field, struct slice text);

/* Adds a posting for the document with term->occurrences as its frequency, and resets that
 * count. */
void terms_post(struct terms *terms, struct term *term, uint32_t document);
/* Removes the document's posting from the term if it is still there.  Removing the last posting
 * frees the term. */
void terms_unpost(struct terms *terms, struct term *term, uint32_t document);

/* Returns the first eight bytes of the text as a number that sorts in the same order as those
 * bytes. */
uint64_t terms_abbreviate(struct slice text);

static inline uint64_t terms_order(uint32_t field, struct slice text)
{
    return (uint64_t)field << 48 | terms_abbreviate(text) >> 16;
}
