/*
 * cbor.h — converts CBOR (RFC 8949) to JSON, for the documents that Redis 8.8 saves.
 *
 * Besides JSON's own types, it reads the little-endian typed arrays of RFC 8746 and Redis's tag for
 * arrays of bfloat16.
 */
#pragma once

#include "base/buffer.h"

/* Converts one untrusted CBOR item to JSON text, which doc_parse still has to check, and appends it
 * to `out`.  Returns false if the input is not exactly one supported item, is nested too deeply, or
 * makes `out` exceed size_max.
 *
 * Floats of a typed array (RFC 8746) get as many digits as their width needs (number.h).  With
 * is_0_5 they get the digits of a double, as in minidb 0.5. */
[[nodiscard]] bool doc_cbor_to_json(struct slice cbor, size_t size_max, bool is_0_5,
                                    struct buffer *out);
