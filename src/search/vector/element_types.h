/*
 * element_types.h — the numeric types of vector elements.  Elements are stored in the machine's
 * byte order, at any alignment.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

enum vectors_type {
    VECTORS_FLOAT32,
    VECTORS_FLOAT64,
    /* IEEE 754 half precision (binary16). */
    VECTORS_FLOAT16,
    /* The upper 16 bits of a 32-bit float. */
    VECTORS_BFLOAT16,
    VECTORS_INT8,
    VECTORS_UINT8,
    VECTORS_TYPES,
};

const char *element_type_name(enum vectors_type type);

static inline size_t element_bytes(enum vectors_type type)
{
    static const uint8_t bytes[VECTORS_TYPES] = { 4, 8, 2, 2, 1, 1 };
    return bytes[type];
}

/* Returns element number `at` of a vector as a double.  The element must be finite. */
double element_read(enum vectors_type type, const void *vector, size_t at);
/* Stores `number` as one element.  Float types round to nearest, ties to even, and overflow to
 * infinity.  Returns false if an integer type cannot hold the number exactly. */
[[nodiscard]] bool element_write(enum vectors_type type, double number, void *out);
bool elements_are_finite(enum vectors_type type, struct slice vector);

/* Converts a finite half-precision number to a float.  No intermediate value is a subnormal float,
 * because those are slow. */
static inline float element_widen_float16(uint16_t half)
{
    uint32_t bits = ((half & 0x7FFFU) << 13) + ((127U - 15) << 23);
    bool is_subnormal = (half & 0x7C00) == 0;
    float number;
    bits += is_subnormal ? 1U << 23 : 0;
    memcpy(&number, &bits, sizeof(number));
    number -= is_subnormal ? 0x1p-14F : 0;
    return (half & 0x8000) != 0 ? -number : number;
}

static inline float element_widen_bfloat16(uint16_t half)
{
    uint32_t bits = (uint32_t)half << 16;
    float number;
    memcpy(&number, &bits, sizeof(number));
    return number;
}
