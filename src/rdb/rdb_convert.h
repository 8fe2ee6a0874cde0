/*
 * rdb_convert.h — rewrites the pieces of READOUT for another server, as they come.
 *
 * Keys of modules that the server lacks are left out.
 * Two things differ between the servers since Redis 7.0: the expiries of fields, and the back
 * lengths in the nodes of a stream.  A piece may end anywhere.  Only a key, a library or one node
 * of a stream is ever held back.  The bytes are not trusted.
 *
 * Read next: rdb_dialect.h, rdb_skip.h.
 */
#pragma once

#include "base/buffer.h"
#include "rdb/rdb_dialect.h"

enum { RDB_CONVERT_DEPTH = 3, RDB_NAMED_BYTES = 64 };

/* How often something was met, and the beginning of the first key that had it. */
struct rdb_tally {
    uint64_t count;
    uint16_t slot; /* of the whole key */
    size_t key_size;
    char key[RDB_NAMED_BYTES];
};

void rdb_tally_add(struct rdb_tally *tally, struct slice key);

/* All zero at first, but for the dialect, whose streams are RDB_STREAM_7_0. */
struct rdb_converter {
    const struct rdb_dialect *dialect;
    struct rdb_tally lost_expiries; /* hashes whose fields have lost them */
    struct rdb_tally back_lengths;  /* nodes that a server with the other form cannot read */
    struct rdb_tally libraries;     /* that the server cannot run, by their names */
    struct rdb_tally lost_keys;     /* of modules that the server lacks */
    struct buffer input, key, room;
    const char *shape; /* what is left of the record; NULL or empty: nothing */
    struct {
        const char *begin;
        uint64_t left;
    } loops[RDB_CONVERT_DEPTH];
    uint32_t depth;
    uint64_t passing;             /* bytes of a string that are still to be copied */
    uint64_t first_ms, expire_ms; /* of the hash, and of its field */
    bool is_dropping;             /* this record */
    bool has_failed;
};

/* False: READOUT does not write such bytes. */
MUST_USE bool rdb_convert(struct rdb_converter *converter, struct slice piece, struct buffer *out);
bool rdb_converter_is_between_records(const struct rdb_converter *converter);
/* Frees its memory.  It is as at first then. */
void rdb_converter_reset(struct rdb_converter *converter);
