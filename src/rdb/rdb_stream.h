/*
 * rdb_stream.h — streams as RDB files and DUMP payloads hold them.
 *
 *   nodes: an id, and a listpack of entries, whose ids are told by their distance to that id, and
 *          whose names once when they are those of the first one
 *   the number of entries, the last id; the first one, the highest deleted, entries ever    not 5.0
 *   groups: name, last id, entries read (not 5.0)
 *       pending: id, u64 time, times
 *       consumers: name, u64 seen, u64 active (7.2), ids of what is theirs
 *
 * There are three forms: of Redis 5.0, 7.0 and 7.2.  We read all, and write that of 7.0: the last
 * one adds only when a consumer last got something.
 *
 * For rdb_value.c.
 */
#pragma once

#include "rdb/rdb_string.h"
#include "storage/collections/stream.h"

enum rdb_stream_form { RDB_STREAM_5_0, RDB_STREAM_7_0, RDB_STREAM_7_2 };

/* Into an empty stream.  False: malformed, or reader->is_too_large. */
MUST_USE bool rdb_take_stream(struct rdb_reader *reader, enum rdb_stream_form form,
                              struct items_large *stream);
/* A stream is written as its number of nodes and, in one part or several, all else: from this rank
 * on, 0 at first, until `out` has grown by so many bytes.  Returns the rank where to go on;
 * items_large_count: that was all. */
uint64_t rdb_stream_nodes(const struct items_large *stream);
uint64_t rdb_put_stream(struct buffer *out, const struct items_large *stream, uint64_t rank,
                        size_t bytes);
