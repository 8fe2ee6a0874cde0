/*
 * terms.h — the dictionary of an index.
 *
 * A *term* is a word or a tag of one field, and lives as long as it has postings.  Words with the
 * same stem, in all fields, are linked.  So a word is stemmed only when it is new, and stems need
 * no postings of their own.
 *
 * A paused query remembers terms by id.  If an id is used again meanwhile, all documents of the
 * new term are too young for that query.
 */
#pragma once

#include "search/index/chains.h"
#include "search/index/postings.h"
#include "search/query/schema.h"

/* Beside the numbers of fields.  The empty term of TERMS_MISSING + n says that n is missing. */
enum { TERMS_MISSING = SEARCH_FIELDS_MAX, TERMS_STOP_WORDS = 2 * SEARCH_FIELDS_MAX };

struct term {
    struct chain_link link; /* its id is not 0 */
    struct postings postings;
    struct stem *stem;      /* NULL: it is no word */
    struct term *sibling;   /* the next with that stem */
    struct term **previous; /* the pointer to this term in that list */
    uint32_t occurrences;   /* in the document that is being put; else 0 */
    uint32_t size;
    uint16_t field;
    char text[];
};

struct stem {
    struct chain_link link;
    struct term *terms;
    uint32_t *by_partition; /* `documents` of each; NULL: they are few enough to count */
    uint64_t counted_in;    /* the batch that last changed `documents` */
    uint32_t documents;     /* that have any of its terms */
    float frequency;        /* in the document that was posted last, by the weights of fields */
    uint32_t size;
    char text[];
};

struct terms {
    const struct search_schema *schema;
    struct tree_heap *heap; /* counts all bytes */
    uint64_t seed;
    struct sb_stemmer *stemmer; /* NULL until it is needed */
    struct chains by_text, stems;
    struct room_array by_id;    /* struct term *; NULL: unused */
    struct room_array free_ids; /* uint32_t */
    struct tree sorted;         /* the terms of fields: terms_order, text -> id */
    uint64_t postings;
    uint64_t edits;     /* rises when postings change, which ends their cursors */
    uint64_t batch;     /* the writer raises it before it posts or unposts a document, */
    uint32_t partition; /* and sets this to the document's */
    uint32_t partition_count;
};

/* A stem with so many documents counts them by partition, which adds at most a quarter to the size
 * of its postings.  It stops at half as many. */
static inline uint32_t terms_common_documents(const struct terms *terms)
{
    return 4 * terms->partition_count;
}

void terms_init(struct terms *terms, const struct search_schema *schema, struct tree_heap *heap,
                uint32_t partition_count, uint64_t seed);
/* Frees a term or a part of one.  False: nothing is left but the heap's trash. */
bool terms_free_step(struct terms *terms);

/* Offers terms, stems and postings from *rank on, and advances that.  True: all are done. */
bool terms_defrag(struct terms *terms, struct mover *mover, uint64_t *rank);

static inline struct term *terms_at(const struct terms *terms, uint32_t id)
{
    return *(struct term **)room_at(&terms->by_id, id, sizeof(struct term *));
}

/* Texts are folded already.  NULL: there is none. */
struct term *terms_find(const struct terms *terms, uint32_t field, struct slice text);
const struct stem *terms_find_stem(struct terms *terms, struct slice word, const char *language);
/* Finds or adds it; a new one has to be posted.  NULL: it is a stop word, or too long. */
struct term *terms_intern(struct terms *terms, uint32_t field, struct slice text);

/* Turns the term's occurrences into a posting. */
void terms_post(struct terms *terms, struct term *term, uint32_t document);
/* Removes that posting, if it is still there, and with the last one the term. */
void terms_unpost(struct terms *terms, struct term *term, uint32_t document);

/* The first eight bytes, as a number that sorts as they do. */
uint64_t terms_abbreviate(struct slice text);

static inline uint64_t terms_order(uint32_t field, struct slice text)
{
    return (uint64_t)field << 48 | terms_abbreviate(text) >> 16;
}
