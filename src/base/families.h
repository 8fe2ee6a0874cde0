/*
 * families.h — the rules of `together`, which keep related keys in one group without a {tag}.
 *
 *   bull:* queue:*,queues     Spaces separate families, and commas their names.  A final star makes
 *                             a name a prefix, and \xNN is any byte.  The first match counts.
 *
 * A key's *place* is the number that decides its partition.  It is the key's slot, except that a
 * family replaces the slot's five high bits with those of its first name.  So a family lies in a
 * 32nd of the partitions, which are one group's unless there are more than 32 groups.
 *
 * Names are compared with the part of a key that its slot comes from.  So a {tag} wins over the
 * rest of a key, and `k` still lies with `{k}suffix`, as in Redis Cluster.
 *
 * Two kinds of keys are made up to lie in a given partition, so they are never in a family: hidden
 * keys (database.h), and decimal numbers, by which tools name a partition in READOUT.
 *
 * Places are a format: stored data depends on them.  Pure.
 */
#pragma once

#include "base/compiler.h"
#include "base/limits.h"
#include "base/slice.h"

#include <stdint.h>

enum { FAMILY_PLACES = 512 };

struct family_name {
    /* The name is at this offset of `bytes`, without escapes and star. */
    uint16_t at, size;
    uint8_t family;
    bool is_prefix;
};

/* All zero means no rules.  The struct may be copied. */
struct families {
    uint32_t count, names_count;
    /* A byte is marked if some name begins with it, which spares most keys the comparisons. */
    bool is_first_byte[UINT8_MAX + 1];
    uint16_t first_places[FAMILY_NAMES_MAX];
    struct family_name names[FAMILY_NAMES_MAX];
    char bytes[FAMILIES_TEXT_BYTES_MAX];
    /* This is the one printable spelling of the rules, so equal rules have equal texts. */
    char text[FAMILIES_TEXT_BYTES_MAX + 1];
};

/* Reads untrusted text.  Returns NULL, or else what is wrong, and then leaves `out` alone. */
MUST_USE const char *families_parse(struct slice text, struct families *out);
/* Whether the text is empty, or has these rules in any spelling. */
bool families_satisfy(const struct families *families, struct slice text);
/* Returns the position, from 1 on, of a name whose keys all go to an earlier family, or else 0. */
uint32_t families_find_shadowed(const struct families *families);

uint16_t families_place(const struct families *families, struct slice key);

/* The place of those keys of a family that have this slot. */
static inline uint16_t family_place(const struct families *families, uint32_t family, uint32_t slot)
{
    return (uint16_t)(families->first_places[family] + slot % FAMILY_PLACES);
}
