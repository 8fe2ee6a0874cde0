/*
 * bounds.h — further bounds of search.
 */
#pragma once

#include "base/limits.h"

enum { SEARCH_CATALOG_BYTES_MAX = 4 << 20 }; /* the definitions of all indexes */

enum {
    SEARCH_NAME_BYTES_MAX = 1024,   /* of an index, a field, a path or a prefix */
    SEARCH_STOP_WORDS_MAX = 1024,   /* of an index */
    SEARCH_HNSW_M_MAX = 512,        /* links of a vector */
    SEARCH_HNSW_EF_MAX = 4096,      /* EF_CONSTRUCTION */
    SEARCH_QUERY_NODES_MAX = 32768, /* words, tags, ranges and operators of a query */
    SEARCH_QUERY_VECTORS_MAX = 8,   /* KNN and VECTOR_RANGE clauses of a query */
    SEARCH_PARAMS_MAX = 4096,       /* names in PARAMS */
    SEARCH_COLUMNS_MAX = 1024,      /* names that a request returns, loads or computes */
    SEARCH_STEPS_MAX = 64,          /* of FT.AGGREGATE */
    SEARCH_SORT_KEYS_MAX = 8,       /* of one SORTBY */
    SEARCH_EXPRESSION_NODES_MAX = 1024,
    SEARCH_COMPUTED_BYTES_MAX = 1 << 20, /* a string that an expression makes */
};
