/*
 * rdb_dialect.h — what a version of Redis or Valkey reads.
 *
 * No file suits them all: each of the two has its own form for fields that expire, and a listpack
 * that one version needs crashes another (rdb_packed.h).
 *
 * Read next: rdb_value.h, cli/backup/cli_export.c.
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"

#include <stdint.h>

/* By the version of Redis that brought it. */
enum rdb_stream_form {
    RDB_STREAM_NONE,
    RDB_STREAM_5_0,
    RDB_STREAM_7_0,
    RDB_STREAM_7_2,
    RDB_STREAM_8_6,
    RDB_STREAM_8_8,
};

/* Of a hash some of whose fields expire. */
enum rdb_fields_form { RDB_FIELDS_NONE, RDB_FIELDS_REDIS, RDB_FIELDS_VALKEY };

enum { RDB_REDIS = 1, RDB_VALKEY = 2 };

struct rdb_dialect {
    const char *head;             /* of a file */
    enum rdb_stream_form streams; /* at most RDB_STREAM_7_0 */
    enum rdb_fields_form fields;
    bool has_short_back_lengths;
    bool has_server_table; /* in Lua, beside `redis` */
    unsigned modules;      /* whose it has: RDB_REDIS, RDB_VALKEY */
    bool omits_times;      /* of use, in which equal values differ: only for digests */
};

/* Of DUMP and READOUT. */
extern const struct rdb_dialect rdb_own_dialect;

/* Of "redis-7.0", "valkey-9.1.2+modules"; NULL: that is no such server. */
const struct rdb_dialect *rdb_dialect_of(struct slice server);
/* False: the library of functions uses a global `server`, and this server has none. */
bool rdb_dialect_runs(const struct rdb_dialect *dialect, struct slice library);
