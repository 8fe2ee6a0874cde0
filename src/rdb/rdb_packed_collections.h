/*
 * rdb_packed_collections.h — reads the compact encodings in which Redis stores small collections as
 * one string.
 *
 *   ziplist    u32 bytes, u32 offset of the last entry, u16 entries, the entries, u8 255
 *   listpack   u32 bytes, u16 entries, the entries, u8 255
 *   intset     u32 bytes of an integer (2, 4, 8), u32 integers, the integers
 *   zipmap     u8 fields, the fields with their values, u8 255
 *
 * A count of 65,535 (254 in a zipmap) means "unknown".  Redis 2.2 to 6.2 write ziplists, and 7.0
 * and later write listpacks.  Zipmaps are hashes from before 2.6.
 *
 * Each listpack entry is followed by its back length, which is its size at 7 bits a byte.  Sizes
 * that exactly fill their bytes (16,383, 2,097,151) have a leading zero byte before Redis 8.8 and
 * Valkey 9.1, and none since.  Each server reads only its own form, and a file's version does not
 * tell which form it has.
 *
 * The bytes are not trusted.  A back length is inspected only to tell which form it has.
 *
 * Read next: rdb_value.c.
 */
#pragma once

#include "base/slice.h"
#include "base/text.h"

enum rdb_packing { RDB_ZIPLIST, RDB_LISTPACK, RDB_INTSET, RDB_ZIPMAP };

struct rdb_packed {
    enum rdb_packing packing;
    /* The size of each integer, if the encoding is an intset. */
    unsigned integer_bytes;
    /* The number of strings that the header declares, or UINT32_MAX if the header does not say. */
    uint32_t announced;
    uint32_t seen;
    bool is_malformed;
    /* True to parse as minidb 0.2 did (see struct rdb_reader).  Set this after rdb_packed_begin. */
    bool is_0_2;
    /* The bytes of the entries that have not been read yet. */
    struct slice rest;
};

unsigned rdb_back_length_bytes(size_t entry_size, bool is_short);

/* Starts reading a ziplist, listpack, intset or zipmap.  Returns false if its header or end marker
 * is invalid. */
[[nodiscard]] bool rdb_packed_begin(struct rdb_packed *packed, enum rdb_packing packing,
                                    struct slice bytes);
/* Reads the next element.  The result points into the input, or into `number` if the element is an
 * integer.  Returns false at the end, or if the element is malformed. */
[[nodiscard]] bool rdb_packed_next(struct rdb_packed *packed, char number[TEXT_I64_BYTES_MAX],
                                   struct slice *out);
/* Returns true if all elements were read without error and their number matches the header.  Call
 * this after rdb_packed_next has returned false. */
bool rdb_packed_is_complete(const struct rdb_packed *packed);
