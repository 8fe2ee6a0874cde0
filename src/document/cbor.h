/*
 * cbor.h — turns CBOR (RFC 8949) into JSON, for the documents that Redis 8.8 saves.
 *
 * Beside JSON's own types these are the little-endian typed arrays of RFC 8746, and Redis's tag for
 * arrays of bfloat16.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"

/* Appends text that doc_parse has yet to check.  False: the untrusted bytes are not one such item,
 * it is too deep for a document, or `out` has outgrown size_max.  The floats of a typed array get
 * the digits of their width (number.h), or with is_0_5 those of a double. */
MUST_USE bool doc_cbor_to_json(struct slice cbor, size_t size_max, bool is_0_5, struct buffer *out);
