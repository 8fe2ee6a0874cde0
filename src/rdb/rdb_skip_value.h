/*
 * rdb_skip_value.h — skips an RDB value without interpreting it, following a format string (its
 * shape) of these letters:
 *
 *   l a length   s a string   d a score as text   4, 8, R: 4, 8 or 16 raw bytes
 *   m a module's data   a an array   [...] a count, then the enclosed items that many times
 *
 * The bytes are not trusted.
 */
#pragma once

#include "base/slice.h"

/* The format string of the data that follows the opcode RDB_KEY_METADATA. */
#define RDB_SHAPE_KEY_METADATA "[4m]"

/* Advances `rest` past a value with the format string `shape`.  Returns false if the value is
 * malformed or truncated. */
[[nodiscard]] bool rdb_skip(struct slice *rest, const char *shape);
/* Returns the position in a format string just after the ']' that closes the '[' before `at`. */
const char *rdb_shape_close(const char *at);
