/*
 * scan_request.h — what a SCAN asks for, and what its cursors mean.
 *
 * SCAN walks in the order (partition, hash), so its places (base/scan_cursor.h) have the partition
 * above 40 bits of the hash.  A cluster's number of partitions never changes, so a place means the
 * same whatever each node holds, and however groups split or merge.
 *
 * Pure.  Read next: cmd_keyspace.c, request/route/keyspace.c.
 */
#pragma once

#include "base/database_prefix.h"
#include "base/limits.h"
#include "base/scan_cursor.h"
#include "base/slice.h"
#include "db/command_context.h"
#include "storage/kv/kv_store.h"

enum { SCAN_COUNT_DEFAULT = 10 }; /* Redis's */

struct scan_request {
    uint64_t cursor;
    uint64_t count; /* at least 1 */
    struct slice pattern;
    bool has_pattern;
    struct slice type; /* its name, in any case; data NULL: any */
    uint32_t database;
    bool only_names; /* NOVALUES, NOSCORES */
};

/* Reads the arguments (argv[0] is the command's name).  NULL, or the text of an error. */
const char *scan_request_read(uint32_t argc, const struct slice *argv, struct scan_request *out);
/* The same of HSCAN, SSCAN, ZSCAN: a key stands before the cursor, and there is no TYPE.
 * `only_names`: the word that asks for those alone; NULL: there is none. */
const char *scan_items_request_read(uint32_t argc, const struct slice *argv, const char *only_names,
                                    struct scan_request *out);

/* A node may narrow a part of KEYS or DBSIZE to one slot.  The argument that names the database
 * (command_scope) then goes on with an 's', the u16 slot, and the u64 number of keys wanted. */
struct slot_filter {
    bool is_set;
    uint16_t slot;
    uint64_t wanted;
};
enum {
    SLOT_FILTER_BYTES = 1 + 2 + 8,
    SLOT_FILTER_ROOM = DATABASE_PREFIX_BYTES_MAX + SLOT_FILTER_BYTES
};
struct slice slot_filter_write(struct slot_filter filter, uint32_t database,
                               char to[SLOT_FILTER_ROOM]);
struct slot_filter slot_filter_read(uint32_t argc, const struct slice *argv);

/* What both return for a cursor that is none. */
extern const char scan_bad_cursor[];
/* The answer when a key or member could not be compared. */
extern const char scan_pattern_too_costly[];

/* Answers to KEYS and SCAN over REPLY_VALUES_BYTES_MAX. */
extern const char keyspace_too_large[];
enum { KEY_FRAME_BYTES = 8 }; /* what counts for that around each key of a reply */

/* Returns the form of the cursors that a running command reads and gives out. */
enum cursor_form scan_cursor_form(const struct command_ctx *ctx);
/* Returns the format of SCAN's cursors. */
struct cursor_format scan_cursor_format(const struct keyspace *keyspace, enum cursor_form form);

static_assert((uint64_t)PARTITIONS_MAX << KV_POSITION_BITS <= 1ull << 53, "places fit a double");

static inline uint64_t scan_place_make(uint32_t partition, uint64_t position)
{
    return ((uint64_t)partition << KV_POSITION_BITS) + (position >> (64 - KV_POSITION_BITS));
}

/* Returns PARTITIONS_MAX for a place that lies beyond all partitions. */
static inline uint32_t scan_place_partition(uint64_t place)
{
    uint64_t partition = place >> KV_POSITION_BITS;
    return partition < PARTITIONS_MAX ? (uint32_t)partition : PARTITIONS_MAX;
}

/* Of the hash, as kv_scan takes it. */
static inline uint64_t scan_place_position(uint64_t place)
{
    return place << (64 - KV_POSITION_BITS);
}
