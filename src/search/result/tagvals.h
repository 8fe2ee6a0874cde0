/*
 * tagvals.h — implements search_partial and search_merge for FT.TAGVALS.
 *
 * A node's partial result lists the tags in ascending order, each preceded by its size.
 */
#pragma once

#include "search/result/result.h"

[[nodiscard]] bool search_tags_partial(const struct search_request *request,
                                       const struct search_source *source,
                                       struct search_budget *budget, struct buffer *out);
[[nodiscard]] bool search_tags_merge(const struct slice *partials, uint32_t count,
                                     struct search_budget *budget, struct reply *reply);
