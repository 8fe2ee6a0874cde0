/*
 * request.h — FT.SEARCH, FT.AGGREGATE or FT.TAGVALS, parsed against a schema.
 *
 * A request crosses the wire as its words, and every node parses them alike, by the cluster version
 * that comes with them.  It never changes, so several runs may share it.
 */
#pragma once

#include "base/features.h"
#include "search/query/query.h"

enum search_command { SEARCH_COMMAND_SEARCH, SEARCH_COMMAND_AGGREGATE, SEARCH_COMMAND_TAGVALS };

struct search_request {
    enum search_command command;
    const struct search_schema *schema;
    struct search_query query; /* FT.TAGVALS: its root names the field */
    bool names_timeout;
    uint64_t timeout_ms; /* TIMEOUT; 0: no limit */
    /* WITHCURSOR: the rows of a page, and MAXIDLE.  0 rows: there is no cursor. */
    uint32_t cursor_rows, cursor_idle_ms;
    /* The scores of words show in the answer or order it, so that several nodes have to sum their
     * word statistics first. */
    bool needs_statistics;
    bool has_new_options;     /* nodes may be asked for it only with FEATURE_QUERY_OPTIONS */
    struct search_plan *plan; /* what becomes of the matches (plan.h) */
    struct arena arena;
};

/* `words` follow the name of the index, so the query is the first.  They are untrusted.  The
 * request borrows their bytes and the schema.  NULL: see the error. */
MUST_USE struct search_request *search_request_parse(const struct search_schema *schema,
                                                     uint8_t cluster_version,
                                                     enum search_command command,
                                                     const struct slice *words, uint32_t count,
                                                     struct search_error *error);
/* Whether an index with only the first so many fields of the schema can run it.  Words without a
 * field are then sought in those. */
bool search_request_fits(const struct search_request *request, uint32_t field_count);
void search_request_free(struct search_request *request); /* NULL is allowed */
