/*
 * bounds.h — further bounds of search.
 */
#pragma once

#include "base/limits.h"

enum { SEARCH_CATALOG_BYTES_MAX = 4 << 20 }; /* the definitions of all indexes */

enum {
    SEARCH_NAME_BYTES_MAX = 1024,        /* of an index, a field, a path or a prefix */
    SEARCH_STOP_WORDS_MAX = 1024,        /* of an index */
    SEARCH_HNSW_M_MAX = 512,             /* links of a vector */
    SEARCH_HNSW_EF_MAX = 4096,           /* EF_CONSTRUCTION */
    SEARCH_QUERY_NODES_MAX = 32768,      /* words, tags, ranges and operators of a query */
    SEARCH_QUERY_TOKENS_MAX = 131072,    /* with its punctuation; parsing never pauses */
    SEARCH_LOADED_BYTES_MAX = 64 << 10,  /* of the paths and fields in RETURN or LOAD */
    SEARCH_QUERY_VECTORS_MAX = 8,        /* KNN and VECTOR_RANGE clauses of a query */
    SEARCH_PARAMS_MAX = 4096,            /* names in PARAMS */
    SEARCH_WEIGHT_MAX = 1000000,         /* of a field or a clause; also EPSILON */
    SEARCH_COLUMNS_MAX = 1024,           /* names that a request returns, loads or computes */
    SEARCH_STEPS_MAX = 64,               /* of FT.AGGREGATE */
    SEARCH_SORT_KEYS_MAX = 8,            /* of one SORTBY */
    SEARCH_GROUP_KEYS_MAX = 64,          /* of one GROUPBY */
    SEARCH_ROW_GROUPS_MAX = 65536,       /* that the lists of one row put it in */
    SEARCH_ARGUMENTS_MAX = 16384,        /* of FT.SEARCH or FT.AGGREGATE */
    SEARCH_OPERANDS_MAX = 32,            /* of a function */
    SEARCH_EXPRESSION_NODES_MAX = 1024,  /* in all expressions of a request */
    SEARCH_COMPUTED_BYTES_MAX = 1 << 20, /* a string that a function takes or makes */
};

/* Queries on their way (request/exec/query/queries.h). */
enum {
    SEARCH_REQUEST_BYTES_MAX = 4 << 20, /* with PARAMS: a part fits into a frame */
    SEARCH_PAUSED_MAX = 8,              /* long queries that a node runs at a time */
    SEARCH_PIPELINED_MAX = 16,          /* queries of a connection that run together ... */
    SEARCH_CROWD = 256,                 /* ... while their node has fewer than this */
    SEARCH_PARTS_MAX = 16384,           /* that a node holds for other nodes */
};

enum {
    SEARCH_DOCUMENTS_MAX = (1 << 28) - 2, /* of an index on one node */
    SEARCH_RECORD_BYTES_MAX = 128 << 20,  /* the indexed values of one key */
    SEARCH_RECORD_TERMS_MAX = 1000000,    /* its words, tags and numbers: each may take 200 bytes */
    SEARCH_RECORD_VECTORS_MAX = 4096,     /* of one key */
    SEARCH_TERM_BYTES_MAX = 64 << 10,     /* an indexed word or tag; what counts of a sorted text */
    SEARCH_EXPANSIONS_MAX = 100000,       /* words and tags of the index that one query names */
};
