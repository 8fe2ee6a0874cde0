/*
 * definitions.h — how the catalog stores the definitions of indexes.
 *
 * They are one hash under a hidden key of partition 0 (database_indexes_key).  A field is an
 * index's name.  Its value is a u64 id and the packed words of FT.CREATE (query/schema.h).
 *
 * The id is the catalog's revision after FT.CREATE or FT.ALTER.  So ids grow, an id always means
 * the same words, and a catalog that has reached an id and lacks it has dropped that index.
 */
#pragma once

#include "base/endian.h"
#include "base/slice.h"

struct index_definition {
    uint64_t id;
    struct slice packed;
};

/* A value that is too short has id 0. */
static inline struct index_definition index_definition_of(struct slice value)
{
    if (value.size < sizeof(uint64_t)) {
        return (struct index_definition){ .packed = slice_from("") };
    }
    return (struct index_definition){
        .id = load_u64(value.data),
        .packed = slice_make(value.data + sizeof(uint64_t), value.size - sizeof(uint64_t)),
    };
}
