/*
 * record.h — the value of a key as search reads it: a hash or a JSON document.
 *
 * A record keeps the value as it was when it was opened, so its reader may pause while the key
 * changes.  Opening copies a packed value and shares the trees of a large one, whose keyspace has
 * to outlive the record (items_large_freeze).
 */
#pragma once

#include "search/query/schema.h"
#include "storage/values/items.h"

/* It points into itself, and must not be moved. */
struct search_record {
    uint64_t version;
    uint64_t expire_ms; /* of the key; KV_NO_EXPIRY: never */
    uint64_t stale_ms;  /* when the next field of a hash expires; likewise */
    bool is_excluded;   /* by the index's FILTER (result/filter.h) */
    struct doc doc;     /* of a JSON document */
    struct items items; /* of a hash, without its expired fields */
};

/* It may be a stub. */
bool record_has_type(const struct search_schema *schema, const struct kv_entry *entry);
/* False: the entry is NULL, has expired or is not of the schema's type.  Else close it. */
MUST_USE bool record_open(struct search_record *record, const struct search_schema *schema,
                          const struct kv_entry *entry, uint64_t now_ms);
void record_close(struct search_record *record);

enum record_result {
    RECORD_PRESENT, /* perhaps without values, as an empty array */
    RECORD_MISSING,
    RECORD_UNFIT, /* a value does not suit the field's type, or is too large */
    RECORD_STOPPED,
};

/* Returns whether more are wanted.  The value is unaligned, and valid only during the call:
 *
 *   TAG, TEXT   the string, neither split nor folded; for a TAG also `true` or `false`
 *   NUMERIC     a double, never NaN
 *   GEO         two doubles: longitude and latitude
 *   VECTOR      numbers of the field's type and dimensions */
typedef bool record_value_fn(void *context, struct slice value);

/* Reports the values of a field in order.  In a document these are the matches of its path and the
 * elements of those that are arrays, without nulls. */
enum record_result record_values(struct search_record *record, const struct search_field *field,
                                 struct pace *pace, record_value_fn *report, void *context);
