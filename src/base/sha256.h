/*
 * sha256.h — SHA-256, by OpenSSL.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

enum { SHA256_BYTES = 32 };

/* Of the parts one behind the other. */
void sha256(const struct slice *parts, uint32_t count, uint8_t out[SHA256_BYTES]);
