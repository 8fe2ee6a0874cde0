/*
 * rdb_dialect.h — describes which RDB formats each version of Redis or Valkey can read.
 *
 * No file suits all servers.  Redis and Valkey each have their own format for hash fields that
 * expire, and a listpack that one version needs crashes another (rdb_packed_collections.h).
 *
 * Read next: rdb_value.h, cli/backup/cli_export_rdb.c.
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"

#include <stdint.h>

/* The RDB formats of a stream, each named after the Redis version that introduced it. */
enum rdb_stream_form {
    RDB_STREAM_NONE,
    RDB_STREAM_5_0,
    RDB_STREAM_7_0,
    RDB_STREAM_7_2,
    RDB_STREAM_8_6,
    RDB_STREAM_8_8,
};

/* The RDB formats of a hash that has fields with expiry times. */
enum rdb_fields_form { RDB_FIELDS_NONE, RDB_FIELDS_REDIS, RDB_FIELDS_VALKEY };

enum { RDB_REDIS = 1, RDB_VALKEY = 2 };

struct rdb_dialect {
    /* The magic string and version with which an RDB file begins, such as "REDIS0010". */
    const char *head;
    /* The format in which streams are written, which is at most RDB_STREAM_7_0. */
    enum rdb_stream_form streams;
    enum rdb_fields_form fields;
    bool has_short_back_lengths;
    /* True if the server's Lua has a global table `server` besides `redis`. */
    bool has_server_table;
    /* A mask of RDB_REDIS and RDB_VALKEY that says whose modules the server has loaded. */
    unsigned modules;
    /* True if the bytes are only compared, so that they omit what a good copy need not keep, such
     * as last-use times and the states of random generators. */
    bool is_for_comparison;
};

/* The RDB dialect that our own DUMP and READOUT commands write. */
extern const struct rdb_dialect rdb_own_dialect;

/* Returns the dialect for a server name such as "redis-7.0" or "valkey-9.1.2+modules", or NULL if
 * the name is not recognised. */
const struct rdb_dialect *rdb_dialect_of(struct slice server);
/* Returns false if the Lua function library uses the global `server`, and a server of this dialect
 * does not define it. */
bool rdb_dialect_can_run(const struct rdb_dialect *dialect, struct slice library);
