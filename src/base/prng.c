/*
 * prng.c — xoshiro256**, seeded through splitmix64.
 */
#include "base/prng.h"

#include "base/assert.h"

static uint64_t splitmix(uint64_t *state)
{
    uint64_t z = (*state += 0x9e3779b97f4a7c15u);
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
    return z ^ (z >> 31);
}

void prng_init(struct prng *prng, uint64_t seed)
{
    for (unsigned i = 0; i < 4; i++) {
        prng->state[i] = splitmix(&seed);
    }
}

struct prng prng_fork(struct prng *parent, const char *name)
{
    uint64_t seed = prng_next(parent);
    for (; *name != '\0'; name++) {
        seed = (seed ^ (unsigned char)*name) * 0x100000001b3u;
    }
    struct prng child;
    prng_init(&child, seed);
    return child;
}

uint64_t prng_below(struct prng *prng, uint64_t bound)
{
    ASSERT(bound > 0);
    return (uint64_t)(((unsigned __int128)prng_next(prng) * bound) >> 64);
}

bool prng_chance(struct prng *prng, uint32_t numerator, uint32_t denominator)
{
    ASSERT(denominator > 0);
    return prng_below(prng, denominator) < numerator;
}
