/*
 * document_field_reader.h — reads the indexed fields from a key's value, which is a hash or a JSON
 * document.
 *
 * A record is a snapshot of the value at the time it was opened, so its reader may yield while the
 * key changes.  Opening copies a small packed value, and shares the trees of a large value.  The
 * keyspace must then outlive the record (items_large_freeze).
 */
#pragma once

#include "search/query/schema.h"
#include "storage/values/items.h"

/* A snapshot of a key's value.  The struct contains pointers into itself, so it must not be
 * moved. */
struct search_record {
    uint64_t version;
    /* The key's expiry time, or KV_NO_EXPIRY. */
    uint64_t expire_ms;
    /* The time at which the next field of a hash expires, or KV_NO_EXPIRY. */
    uint64_t stale_ms;
    /* True if the index's FILTER expression excludes the key (result/index_filter_evaluation.h). */
    bool is_excluded;
    /* The value, if it is a JSON document. */
    struct doc doc;
    /* The value's fields, if it is a hash.  Expired fields are hidden. */
    struct items items;
};

/* Returns true if the entry has the type that the schema indexes.  The entry's value may be cold
 * (on disk only). */
bool record_has_type(const struct search_schema *schema, const struct kv_entry *entry);
/* Opens a snapshot of the entry's value, which the caller must close with record_close.  Returns
 * false, opening nothing, if the entry is NULL, has expired or is not of the schema's type. */
[[nodiscard]] bool record_open(struct search_record *record, const struct search_schema *schema,
                               const struct kv_entry *entry, uint64_t now_ms);
void record_close(struct search_record *record);

enum record_result {
    /* The field exists, though it may have no values, as with an empty JSON array. */
    RECORD_PRESENT,
    RECORD_MISSING,
    /* A value does not suit the field's type, or is too large. */
    RECORD_UNFIT,
    RECORD_STOPPED,
};

/* A callback for each value of a field.  It returns false to stop.  The value is unaligned, is
 * valid only during the call, and depends on the field's type:
 *
 *    TAG, TEXT   the string, neither split nor folded; for a TAG also `true` or `false`
 *    NUMERIC     a double, never NaN
 *    GEO         two doubles: longitude and latitude
 *    VECTOR      numbers of the field's type and dimensions */
typedef bool record_value_fn(void *context, struct slice value);

/* Calls `report` for each value of a field, in order.  In a JSON document the values are the
 * matches of the field's path, with arrays replaced by their elements and nulls left out. */
enum record_result record_values(struct search_record *record, const struct search_field *field,
                                 struct pace *pace, record_value_fn *report, void *context);
