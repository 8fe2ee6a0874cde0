/*
 * two_node_seeds.h — which lives of the seeded simulations have a cluster of two nodes.
 */
#pragma once

#include <stdint.h>
#include <stdlib.h>

/* Two seeds in seventeen have, or all with SIM_TWO=1, unless the life needs more nodes. */
static inline bool life_has_two_nodes(uint64_t seed)
{
    return seed % 17 == 6 || seed % 17 == 14 || getenv("SIM_TWO") != NULL;
}
