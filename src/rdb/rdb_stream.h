/*
 * rdb_stream.h — streams as RDB files and DUMP payloads hold them.
 *
 *   nodes: an id, and a listpack of entries, whose ids are told by their distance to that id, and
 *          whose names once when they are those of the first one
 *   the number of entries, the last id; the first one, the highest deleted, entries ever    not 5.0
 *   groups: name, last id, entries read (not 5.0)
 *       pending: id, u64 time, times
 *       consumers: name, u64 seen, u64 active (7.2), ids of what is theirs
 *       ids of what is pending and was released by XNACK (8.8)
 *   what XADD IDMP remembers of producers (8.6)
 *
 * We read all forms, and write none after that of 7.0.  What was released belongs to a hidden
 * consumer here (STREAM_NOBODY), and is written as that one's.
 *
 * For rdb_value.c.
 */
#pragma once

#include "rdb/rdb_dialect.h"
#include "rdb/rdb_string.h"
#include "storage/values/stream.h"

/* Into an empty stream.  False: malformed, or reader->is_too_large. */
MUST_USE bool rdb_take_stream(struct rdb_reader *reader, enum rdb_stream_form form,
                              struct items_large *stream);
/* A stream is written as its number of nodes and, in one part or several, all else: from this rank
 * on, 0 at first, until `out` has grown by so many bytes.  Returns the rank where to go on;
 * items_large_count: that was all. */
uint64_t rdb_stream_nodes(const struct items_large *stream);
uint64_t rdb_put_stream(struct buffer *out, const struct items_large *stream, uint64_t rank,
                        size_t bytes, const struct rdb_dialect *dialect);
