/*
 * high_database_seeds.h — which lives of the seeded simulations use databases from 16 on.
 */
#pragma once

#include <stdint.h>
#include <stdlib.h>

/* Two lives in eleven do, or with SIM_DATABASES=1 each. */
static inline bool high_database_is_drawn(uint64_t seed)
{
    return seed % 11 == 7 || seed % 11 == 10 || getenv("SIM_DATABASES") != NULL;
}

/* The numbers lie at the edges of the formats; 123 is the brace that begins a hidden key. */
static inline uint32_t high_database(uint64_t seed)
{
    static const uint32_t numbers[] = { 16, 255, 256, 4095, 17, 123, 1024 };
    return numbers[(seed + seed / 7) % (sizeof(numbers) / sizeof(numbers[0]))];
}
