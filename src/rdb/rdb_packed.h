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
 * Behind each entry of a listpack stands its back length: its size, 7 bits a byte.  Sizes that just
 * fill their bytes (16,383, 2,097,151) have a zero in front before Redis 8.8 and Valkey 9.1, and
 * none since.  Each server reads only its own form, and no version in a file tells which it has.
 *
 * Nobody has to vouch for the bytes.  Of a back length only that form is looked at.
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
    bool is_0_2;       /* see struct rdb_reader; set it after rdb_packed_begin */
    struct slice rest; /* the entries to come */
};

unsigned rdb_back_length_bytes(size_t entry_size, bool is_short);

/* False: the beginning or the end is not what it has to be. */
MUST_USE bool rdb_packed_begin(struct rdb_packed *packed, enum rdb_packing packing,
                               struct slice bytes);
/* The next string; points into the bytes, or into `number` when it is an integer.  False: there is
 * no other, or it is malformed. */
MUST_USE bool rdb_packed_next(struct rdb_packed *packed, char number[TEXT_I64_BYTES_MAX],
                              struct slice *out);
/* After rdb_packed_next said no: whether that was all, and as much as announced. */
bool rdb_packed_is_over(const struct rdb_packed *packed);
