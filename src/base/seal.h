/*
 * seal.h — a few bits beside data in memory, which tell whether it is still what was written.
 *
 * Keys have seals (kv_seal.h), and so have the pages of long texts and the items of trees.
 * The code that reads the data checks them, counts those that are broken, and goes on.  Code that
 * lets data out of the node (a reply, a snapshot) compares the count before and after, so no
 * function in between has to report anything.
 *
 * A seal is a CRC-32C folded onto itself, which keeps its parity: any odd number of flipped bits
 * breaks it.  Of other damage one case in 2^bits does not.  It is the same on every machine.
 */
#pragma once

#include "base/slice.h"

#include <stdbool.h>
#include <stdint.h>

/* How many broken seals this thread has met. */
extern _Thread_local uint64_t seals_broken;
/* How often it has put damage right on the spot, and not yet said so.  That works for the way to
 * the data: buckets of tables and branches of trees. */
extern _Thread_local uint64_t seals_restored;

/* Of a number and some bytes. */
uint32_t seal_sum(uint64_t number, struct slice bytes);
/* The same without the processor's help; tests compare with it. */
uint32_t seal_sum_portable(uint64_t number, struct slice bytes);

static inline uint16_t seal_16(uint32_t sum)
{
    return (uint16_t)(sum ^ sum >> 16);
}

static inline uint8_t seal_8(uint32_t sum)
{
    return (uint8_t)(seal_16(sum) ^ seal_16(sum) >> 8);
}
