/*
 * rdb_skip.h — passing over a value by its shape, whatever is in it.
 *
 *   l a length   s a string   d a score as text   4 8 R so many bytes, R 16
 *   m data of a module   a an array   [...] a length, and what stands between as often
 *
 * Nobody has to vouch for the bytes.
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"

/* Behind RDB_KEY_METADATA. */
#define RDB_SHAPE_KEY_METADATA "[4m]"

/* False: it is malformed, or cut short. */
MUST_USE bool rdb_skip(struct slice *rest, const char *shape);
/* What follows the bracket that closes the one before `at`. */
const char *rdb_shape_close(const char *at);
