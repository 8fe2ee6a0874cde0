/*
 * filter.h — the FILTER of an index: which of the keys under its prefixes it takes.
 */
#pragma once

#include "search/index/record.h"

/* Sets record->is_excluded unless the expression is true.  As in Redis, one that fails, as on a
 * missing field, is not.  `key` is in its stored form.  May pause. */
void search_filter_apply(const struct search_schema *schema, struct slice key,
                         struct search_record *record, struct pace *pace);
