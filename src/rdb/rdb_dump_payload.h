/*
 * rdb_dump_payload.h — the version and checksum that frame a value in the payload of DUMP and
 * RESTORE.
 *
 *   the value (rdb_value.h), u16 RDB version, u64 CRC-64 of all preceding bytes
 *
 * The version says which program made the payload.  Servers refuse versions above their own (10 is
 * Redis 7.0, 11 is 7.2, 12 is 7.4, 80 is Valkey 9), and the oldest servers accept only their own.
 * We write encodings that are as old as DUMP, so our payloads have its first version.  We read any
 * version, since a value's type byte identifies its encoding.
 */
#pragma once

#include "base/buffer.h"
#include "rdb/rdb_value.h"

/* The RDB version that our payloads carry, which is that of the first servers with DUMP and
 * RESTORE. */
enum { RDB_VERSION = 6 };

enum { RDB_FOOTER_BYTES = 2 + 8 };

/* Appends the version and checksum that end a DUMP payload.  `crc` is the checksum of the value's
 * bytes. */
void rdb_payload_footer(struct buffer *out, uint64_t crc);
/* Appends the version and checksum that end a DUMP payload whose value begins at offset `start` of
 * `out`. */
void rdb_payload_end(struct buffer *out, size_t start);
/* Returns true if the payload's checksum is correct.  This does not make the payload trustworthy,
 * since anyone can compute a checksum. */
[[nodiscard]] bool rdb_payload_is_whole(struct slice payload);
/* Returns true if the payload holds a hash that is encoded with a template (rdb_hash_template.h).
 * A payload of any size may be passed. */
bool rdb_payload_has_template(struct slice payload);
/* Converts a DUMP payload with a hash in Redis 8.10's template encoding (shared field names) into
 * that of a plain hash, and appends it to `out`.  The checksum must have been verified.  At most
 * `bytes` are unpacked. */
[[nodiscard]] enum rdb_result rdb_payload_expand(struct slice payload, uint64_t bytes,
                                                 struct buffer *out);
/* Returns the value's bytes without the version and checksum.  The payload must have passed
 * rdb_payload_is_whole. */
struct slice rdb_payload_value(struct slice payload);
/* Rewrites a valid payload in place so that it carries our own RDB version. */
void rdb_payload_restamp(char *payload, size_t size);
