/*
 * rdb_payload.h — what stands around a value that DUMP answers and RESTORE takes.
 *
 *   the value (rdb_value.h), u16 RDB version, u64 CRC-64 of all before it
 *
 * The version says which program made the payload.  Servers refuse those above their own (10 is
 * Redis 7.0, 11 is 7.2, 12 is 7.4, 80 is Valkey 9), the oldest all but their own.  What we write is
 * as old as DUMP is, so it has the first version there was; what we read may have any, since the
 * value says by itself how it is made.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"
#include "rdb/rdb_value.h"

enum { RDB_VERSION = 6 }; /* of the first servers with DUMP and RESTORE */

enum { RDB_FOOTER_BYTES = 2 + 8 };

/* Ends a payload whose value has this checksum. */
void rdb_payload_footer(struct buffer *out, uint64_t crc);
/* Ends a payload whose value begins at `start`. */
void rdb_payload_end(struct buffer *out, size_t start);
/* Whether the checksum is right.  It is no protection: anybody can make one. */
MUST_USE bool rdb_payload_is_whole(struct slice payload);
/* A payload of any size: it holds a hash with a template. */
bool rdb_payload_has_template(struct slice payload);
/* Such a one that is whole: appends it as that of a plain hash.  Up to `bytes` may be unpacked. */
MUST_USE enum rdb_result rdb_payload_expand(struct slice payload, uint64_t bytes,
                                            struct buffer *out);
/* The value, and nothing else, of a payload that is whole. */
struct slice rdb_payload_value(struct slice payload);
/* A payload that is whole gets the version that we write. */
void rdb_payload_restamp(char *payload, size_t size);
