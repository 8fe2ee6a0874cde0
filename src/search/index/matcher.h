/*
 * matcher.h — a tree of iterators, which finds the matches of a query by ascending id.
 *
 * It works in two phases, as Lucene does.  Seeking finds the next *candidate* from postings and
 * sets of ids alone.  A candidate that the view sees is then tested for what remains: negations,
 * phrases and ranges.  So the cost follows the rarest clause of an intersection.
 *
 * Read next: compile.h.
 */
#pragma once

#include "search/index/contents.h"
#include "search/index/id_set.h"
#include "search/query/query.h"

enum matcher_kind {
    MATCHER_TERM,
    MATCHER_AND, /* the rarest child first */
    MATCHER_OR,  /* its children, perhaps none, are a heap by id */
    MATCHER_NOT,
    MATCHER_ALL,   /* a child only adds its score */
    MATCHER_RANGE, /* of numbers, positions or vectors */
    MATCHER_KEYS,  /* the documents in `range.ids` */
};

/* A phrase in one field, as it would stand in DOCUMENT_TERMS. */
struct matcher_phrase {
    const struct matcher_phrase *next;
    struct slice ids;
};

struct matcher {
    enum matcher_kind kind;
    uint32_t id; /* its candidate; 0 before the first, and POSTING_END after the last */
    uint32_t child_count;
    bool needs_test; /* not every candidate matches */
    bool has_score;
    bool prefetches; /* its candidates are the query's, so their slots are going to be read */
    struct matcher **children;
    uint64_t most; /* an upper bound of its matches */
    double weight;
    double idf; /* not 0: it is a word of the query, and its terms give frequencies */
    union {
        struct {
            uint32_t id;
            uint32_t frequency; /* in the candidate */
            uint64_t edits;     /* terms.edits while the next two are valid */
            const struct postings *postings;
            struct postings_cursor cursor;
            double weight; /* of its field */
        } term;
        struct {
            const struct query_node *clause;
            struct id_set ids;   /* if unallocated, every id is a candidate */
            uint32_t prefetched; /* the last of these ids */
        } range;
        const struct matcher_phrase *phrases; /* MATCHER_AND: NULL, or one of them has to occur */
    };
};

/* The next match, which becomes its `id`; POSTING_END at the end, or if the pace is cancelled. */
uint32_t matcher_next(struct matcher *root, const struct index_view *view);
/* Moves on to a document that the view sees, and returns whether it matches. */
bool matcher_visit(struct matcher *root, const struct index_view *view, uint32_t id);
/* BM25 or TFIDF of the current match. */
double matcher_score(struct matcher *root, const struct index_view *view, bool is_tfidf,
                     double average_length);
void matcher_rewind(struct matcher *root);

/* A *probe* tests a document that the view sees, in any order and without a pause.  Its cost for
 * the pace is PACE_SLICE_BYTES or more if these matchers allow none. */
uint64_t matcher_probe_cost(const struct matcher *root);
bool matcher_probe(const struct matcher *root, const struct index_view *view, uint32_t id);
