/*
 * logarithm.c — see logarithm.h.
 */
#include "base/logarithm.h"

#include "base/endian.h"

/* The result comes from a base-2 logarithm with 64 fractional bits.  Each squaring of the
 * mantissa yields one of those bits. */
double minus_ln(double fraction)
{
    const unsigned __int128 ln_2 = UINT64_C(0xb17217f7d1cf79ac);
    uint64_t bits = load_u64(&fraction);
    uint64_t mantissa = bits << 11 | UINT64_C(1) << 63;
    uint64_t places = 0;
    for (unsigned i = 0; i < 64; i++) {
        unsigned __int128 square = (unsigned __int128)mantissa * mantissa;
        unsigned carry = (unsigned)(square >> 127);
        mantissa = (uint64_t)(square >> (63 + carry));
        places = places << 1 | carry;
    }
    return (double)((1023 - (bits >> 52)) * ln_2 - (places * ln_2 >> 64)) * 0x1p-64;
}
