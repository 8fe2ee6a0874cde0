/*
 * schema.h — the definition of a search index, parsed from the arguments of FT.CREATE.
 *
 * A definition is stored and sent as those arguments, packed into one string.  A schema is
 * immutable and borrows nothing.  FT.ALTER creates a new schema from the old arguments with the new
 * fields appended.
 */
#pragma once

#include "base/limits.h"
#include "document/jsonpath.h"
#include "search/query/error.h"
#include "search/vector/element_types.h"

enum search_type { SEARCH_TAG, SEARCH_TEXT, SEARCH_NUMERIC, SEARCH_GEO, SEARCH_VECTOR };
enum search_metric { SEARCH_L2, SEARCH_IP, SEARCH_COSINE };

struct search_vector_options {
    /* True if the algorithm is HNSW, and false if it is FLAT. */
    bool is_hnsw;
    enum vectors_type type;
    enum search_metric metric;
    uint32_t dimensions;
    /* The HNSW parameters M, EF_CONSTRUCTION and EF_RUNTIME, which default to 16, 200 and 10. */
    uint32_t m, ef_construction, ef_runtime;
    /* The HNSW parameter EPSILON for range queries, which defaults to 0.01. */
    double epsilon;
};

struct search_field {
    /* Where the value comes from: the name of a hash field, or a JSON path. */
    struct slice identifier;
    /* The name that queries use: the alias given with AS, or else the identifier. */
    struct slice name;
    /* The identifier compiled as a JSON path, if the index is ON JSON. */
    struct doc_path path;
    enum search_type type;
    /* The field's index in the schema's array of fields. */
    uint32_t number;
    bool is_sortable;
    /* True with the option UNF, which sorts the field without folding case. */
    bool is_unnormalized;
    /* True with the option NOINDEX, so that no query clause can search this field. */
    bool is_unindexed;
    /* True with the option INDEXMISSING, which allows ismissing() in queries. */
    bool indexes_missing;
    /* True with the option INDEXEMPTY of TAG and TEXT fields, which allows searching for "". */
    bool indexes_empty;
    /* True with the option WITHSUFFIXTRIE, which has no effect and is only shown by FT.INFO. */
    bool has_suffix_trie;
    /* True for a TAG field with the option CASESENSITIVE. */
    bool is_case_sensitive;
    /* The byte that separates the tags of a TAG field, or 0 for none, which is the default ON
     * JSON. */
    char separator;
    /* True for a TEXT field with the option NOSTEM. */
    bool is_unstemmed;
    /* The WEIGHT of a TEXT field in scores. */
    double weight;
    struct search_vector_options vector;
};

struct search_schema {
    /* The arguments of FT.CREATE in the packed form that search_schema_unpack reads. */
    struct slice packed;
    /* The arguments of FT.CREATE, starting with the index's name. */
    struct slice *words;
    uint32_t word_count;
    struct slice name;
    bool is_json;
    /* The key prefixes that the index covers.  There is at least one; the default is the empty
     * prefix. */
    const struct slice *prefixes;
    uint32_t prefix_count;
    /* The text of the FILTER expression.  Its data is NULL if the index has no filter. */
    struct slice filter_text;
    /* The FILTER expression compiled as an FT.AGGREGATE request with one step, for
     * result/index_filter_evaluation.h.  It is owned by the schema, and NULL if there is no
     * filter. */
    struct search_request *filter;
    /* The stop words, sorted but not case-folded.  They default to the 33 of Redis. */
    struct slice *stop_words;
    uint32_t stop_word_count;
    bool has_own_stop_words;
    /* The index's language, by the name that libstemmer uses. */
    const char *language;
    /* The language's name, owned by the schema, if this node's libstemmer does not support it.
     * Otherwise it is NULL. */
    char *missing_language;
    /* The value of the SCORE option, which multiplies the score of every document. */
    double score;
    struct search_field *fields;
    uint32_t field_count;
    /* The numbers of all fields, sorted by field name. */
    uint16_t *by_name;
};

/* Parses the arguments that follow FT.CREATE.  This function and the next two take untrusted input,
 * and return NULL with an error if it is invalid. */
[[nodiscard]] struct search_schema *search_schema_parse(const struct slice *words, uint32_t count,
                                                        struct search_error *error);
/* Parses a packed index definition.  Another node may have accepted it, so a language that this
 * node lacks is not an error; it sets missing_language. */
[[nodiscard]] struct search_schema *search_schema_unpack(struct slice packed,
                                                         struct search_error *error);
/* Returns a new schema with added fields.  `words` are the arguments of FT.ALTER after the index's
 * name, starting with SCHEMA ADD. */
[[nodiscard]] struct search_schema *search_schema_alter(const struct search_schema *schema,
                                                        const struct slice *words, uint32_t count,
                                                        struct search_error *error);
/* Frees a schema.  NULL is allowed. */
void search_schema_free(struct search_schema *schema);

/* Returns the field with the given name, or NULL if there is none. */
const struct search_field *search_schema_field(const struct search_schema *schema,
                                               struct slice name);
/* Returns true if the key begins with one of the index's prefixes. */
bool search_schema_covers(const struct search_schema *schema, struct slice key);
/* Returns true if the word is a stop word of the index.  Case is ignored for ASCII letters only. */
bool search_schema_is_stop_word(const struct search_schema *schema, struct slice word);
const char *search_type_name(enum search_type type);
const char *search_metric_name(enum search_metric metric);

/* The number of FT.INFO pairs that search_schema_describe writes: index_name, index_options,
 * index_definition and attributes.  A reply stored in both RESP2 and RESP3 (reply_either) needs one
 * call for each. */
enum { SEARCH_SCHEMA_INFO_PAIRS = 4 };
struct reply;
void search_schema_describe(const struct search_schema *schema, bool is_resp3, struct reply *reply);

static inline size_t search_vector_bytes(const struct search_vector_options *vector)
{
    return (size_t)vector->dimensions * element_bytes(vector->type);
}
