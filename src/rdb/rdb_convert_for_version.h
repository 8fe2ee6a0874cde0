/*
 * rdb_convert_for_version.h — converts the RDB chunks that READOUT returns to another server's
 * dialect, as they arrive.
 *
 * Keys of modules that the target server lacks are left out.  Since Redis 7.0 the servers differ in
 * two things: the expiry times of hash fields, and the listpack back lengths in the nodes of a
 * stream.
 *
 * A chunk may end anywhere.  At most one key name, function library or stream node is buffered.
 * The bytes are not trusted.
 *
 * Read next: rdb_dialect.h, rdb_skip_value.h.
 */
#pragma once

#include "base/buffer.h"
#include "rdb/rdb_dialect.h"

enum { RDB_CONVERT_DEPTH = 3, RDB_NAMED_BYTES = 64 };

/* Counts the occurrences of one conversion problem, and keeps the beginning of the first key that
 * had it. */
struct rdb_tally {
    uint64_t count;
    /* The hash slot of the first affected key, computed before the key was truncated. */
    uint16_t slot;
    size_t key_size;
    char key[RDB_NAMED_BYTES];
};

void rdb_tally_add(struct rdb_tally *tally, struct slice key);

/* The state of a streaming RDB conversion.  Initialise it to zero except for `dialect`, whose
 * stream format must be RDB_STREAM_7_0. */
struct rdb_converter {
    const struct rdb_dialect *dialect;
    /* Counts the hashes whose fields lost their expiry times in the conversion. */
    struct rdb_tally lost_expiries;
    /* Counts the stream nodes that only servers with the same form of listpack back length can
     * read. */
    struct rdb_tally back_lengths;
    /* Counts the function libraries that the target server cannot run, and keeps the name of the
     * first. */
    struct rdb_tally libraries;
    /* Counts the keys that were left out because the target server lacks their module. */
    struct rdb_tally lost_keys;
    struct buffer input, key, room;
    /* The rest of the current record's format string (rdb_skip_value.h).  It is NULL or empty
     * between records. */
    const char *shape;
    struct {
        const char *begin;
        uint64_t left;
    } loops[RDB_CONVERT_DEPTH];
    uint32_t depth;
    /* The number of bytes of the current string that are still to be copied. */
    uint64_t passing;
    /* The earliest expiry time in the current hash, and the expiry time of its current field. */
    uint64_t first_ms, expire_ms;
    /* True if the current record is being left out of the output. */
    bool is_dropping;
    bool has_failed;
};

/* Converts the next chunk of RDB data, and appends the result to `out`.  Returns false if the bytes
 * are not valid RDB data as our command READOUT returns it. */
[[nodiscard]] bool rdb_convert(struct rdb_converter *converter, struct slice piece,
                               struct buffer *out);
bool rdb_converter_is_between_records(const struct rdb_converter *converter);
/* Frees the converter's memory and returns it to its initial state, keeping the dialect. */
void rdb_converter_reset(struct rdb_converter *converter);
