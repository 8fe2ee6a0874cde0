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
 * or it is too large or too deep for a document. */
MUST_USE bool doc_cbor_to_json(struct slice cbor, struct buffer *out);
