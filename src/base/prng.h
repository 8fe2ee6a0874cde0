/*
 * prng.h — a seeded pseudo-random generator (xoshiro256**, Blackman and Vigna 2018).
 *
 * Randomness is a parameter: whoever needs some takes a struct prng pointer.  Not for secrets.
 */
#pragma once

#include <stdint.h>

struct prng {
    uint64_t state[4];
};

void prng_init(struct prng *prng, uint64_t seed);
/* A generator of its own for a part of the program, fixed by the parent's seed and `name`. */
struct prng prng_fork(struct prng *parent, const char *name);

static inline uint64_t prng_next(struct prng *prng)
{
    uint64_t *s = prng->state;
    uint64_t result = (s[1] * 5 << 7 | s[1] * 5 >> 57) * 9;
    uint64_t t = s[1] << 17;
    s[2] ^= s[0];
    s[3] ^= s[1];
    s[1] ^= s[2];
    s[0] ^= s[3];
    s[2] ^= t;
    s[3] = s[3] << 45 | s[3] >> 19;
    return result;
}

/* Uniform in [0, bound); bound > 0. */
uint64_t prng_below(struct prng *prng, uint64_t bound);
/* True with probability numerator/denominator. */
bool prng_chance(struct prng *prng, uint32_t numerator, uint32_t denominator);
