/*
 * rdb_packed.h — strings packed into one: how Redis keeps and writes small collections.
 *
 *   ziplist    u32 bytes, u32 where the last entry is, u16 entries, the entries, u8 255
 *   listpack   u32 bytes, u16 entries, the entries, u8 255
 *   intset     u32 bytes of an integer (2, 4, 8), u32 integers, the integers
 *   zipmap     u8 fields, the fields with their values, u8 255
 *
 * A count of 65,535 (a zipmap's: 254) says nothing.  Redis 2.2 to 6.2 write ziplists, 7.0 and later
 * ones listpacks; zipmaps are hashes of before 2.6.
 *
 * Nobody has to vouch for the bytes.  What is there to go backwards is not looked at.
 *
 * Read next: rdb_value.c.
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"
#include "base/text.h"

enum rdb_packing { RDB_ZIPLIST, RDB_LISTPACK, RDB_INTSET, RDB_ZIPMAP };

struct rdb_packed {
    enum rdb_packing packing;
    unsigned integer_bytes; /* of an intset */
    uint32_t announced;     /* strings */
    uint32_t seen;
    bool is_malformed;
    struct slice rest; /* the entries to come */
};

/* False: the beginning or the end is not what it has to be. */
MUST_USE bool rdb_packed_begin(struct rdb_packed *packed, enum rdb_packing packing,
                               struct slice bytes);
/* The next string; points into the bytes, or into `number` when it is an integer.  False: there is
 * no other, or it is malformed. */
MUST_USE bool rdb_packed_next(struct rdb_packed *packed, char number[TEXT_I64_BYTES_MAX],
                              struct slice *out);
/* After rdb_packed_next said no: whether that was all, and as much as announced. */
bool rdb_packed_is_over(const struct rdb_packed *packed);
