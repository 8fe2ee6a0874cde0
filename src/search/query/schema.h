/*
 * schema.h — the definition of an index, parsed from the words of FT.CREATE.
 *
 * A definition is stored and sent as its words, packed.  A schema never changes and borrows
 * nothing.  FT.ALTER makes a new one from the old words with the new fields appended.
 */
#pragma once

#include "base/limits.h"
#include "document/path.h"
#include "search/query/error.h"
#include "search/vector/element.h"

enum search_type { SEARCH_TAG, SEARCH_TEXT, SEARCH_NUMERIC, SEARCH_GEO, SEARCH_VECTOR };
enum search_metric { SEARCH_L2, SEARCH_IP, SEARCH_COSINE };

struct search_vector_options {
    bool is_hnsw; /* else FLAT */
    enum vectors_type type;
    enum search_metric metric;
    uint32_t dimensions;
    uint32_t m, ef_construction, ef_runtime; /* of HNSW; by default 16, 200 and 10 */
    double epsilon;                          /* likewise; 0.01 */
};

struct search_field {
    struct slice identifier; /* a hash's field, or a path */
    struct slice name;       /* in queries: what follows AS, else the identifier */
    struct doc_path path;    /* ON JSON: the identifier, compiled */
    enum search_type type;
    uint32_t number; /* its place in the schema */
    bool is_sortable;
    bool is_unnormalized;   /* UNF: sorts without folding case */
    bool is_unindexed;      /* NOINDEX: no query names it */
    bool indexes_missing;   /* INDEXMISSING: a query may ask ismissing() */
    bool indexes_empty;     /* INDEXEMPTY, TAG and TEXT: a query may ask for "" */
    bool has_suffix_trie;   /* WITHSUFFIXTRIE: changes no result, and is only shown */
    bool is_case_sensitive; /* TAG */
    char separator;         /* TAG; 0: none, which is the default ON JSON */
    bool is_unstemmed;      /* TEXT: NOSTEM */
    double weight;          /* TEXT */
    struct search_vector_options vector;
};

struct search_schema {
    struct slice packed; /* its words, for search_schema_unpack */
    struct slice *words; /* those after FT.CREATE, so the name is the first */
    uint32_t word_count;
    struct slice name;
    bool is_json;
    const struct slice *prefixes; /* at least one; by default the empty one */
    uint32_t prefix_count;
    struct slice filter_text; /* FILTER; NULL data: there is none */
    /* Owned: the same as the one step of an aggregate, for result/filter.h.  NULL likewise. */
    struct search_request *filter;
    struct slice *stop_words; /* sorted, not folded; by default Redis's 33 */
    uint32_t stop_word_count;
    bool has_own_stop_words;
    const char *language;   /* libstemmer's name for it */
    char *missing_language; /* owned: the same, if this node's libstemmer lacks it; else NULL */
    double score;           /* SCORE: multiplies the score of every document */
    struct search_field *fields;
    uint32_t field_count;
    uint16_t *by_name; /* the fields' numbers, sorted by name */
};

/* These take untrusted input, and return NULL with an error.  `words` follow FT.CREATE. */
MUST_USE struct search_schema *search_schema_parse(const struct slice *words, uint32_t count,
                                                   struct search_error *error);
/* Another node may have accepted the words, so their language may be unknown here. */
MUST_USE struct search_schema *search_schema_unpack(struct slice packed,
                                                    struct search_error *error);
/* `words` follow FT.ALTER and the name: SCHEMA ADD ... */
MUST_USE struct search_schema *search_schema_alter(const struct search_schema *schema,
                                                   const struct slice *words, uint32_t count,
                                                   struct search_error *error);
void search_schema_free(struct search_schema *schema); /* NULL is allowed */

/* NULL: no field has that name. */
const struct search_field *search_schema_field(const struct search_schema *schema,
                                               struct slice name);
/* Whether the key begins with one of the prefixes. */
bool search_schema_covers(const struct search_schema *schema, struct slice key);
/* Ignores the case of ASCII letters only. */
bool search_schema_is_stop_word(const struct search_schema *schema, struct slice word);
const char *search_type_name(enum search_type type);
const char *search_metric_name(enum search_metric metric);

/* The first pairs of FT.INFO: index_name, index_options, index_definition and attributes.  A kept
 * reply needs one call for each shape of reply_either. */
enum { SEARCH_SCHEMA_INFO_PAIRS = 4 };
struct reply;
void search_schema_describe(const struct search_schema *schema, bool is_resp3, struct reply *reply);

static inline size_t search_vector_bytes(const struct search_vector_options *vector)
{
    return (size_t)vector->dimensions * element_bytes(vector->type);
}
