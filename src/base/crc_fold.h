/*
 * crc_fold.h — shortens a message without changing its CRC, by carry-less multiplication
 * (PCLMULQDQ on x86-64, PMULL on arm64).
 *
 * A CRC is the remainder of a polynomial.  Sixteen bytes that stand n bits before others leave the
 * same remainder as their product with x^n mod P does in the place of those.  So a message is
 * folded into its last sixteen bytes, and any way to compute the CRC does the rest.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

enum {
    CRC_FOLDED_BYTES = 16,
    CRC_FOLD_BYTES_MIN = 64,
};

/* Powers of x modulo a reflected polynomial; the highest bit stands for x^0. */
struct crc_powers {
    uint64_t far[2];  /* x^575, x^511: over 64 bytes */
    uint64_t near[2]; /* x^191, x^127: over 16 */
};

/* Returns how many of the bytes it has folded: they take the register from `crc` to where
 * `out_folded` takes it from 0.  None when they are too few, or the processor cannot. */
size_t crc_fold(const struct crc_powers *powers, uint64_t crc, const char *data, size_t size,
                char out_folded[CRC_FOLDED_BYTES]);
