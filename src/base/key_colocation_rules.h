/*
 * key_colocation_rules.h — key families: the rules of the `together` option, which keep related
 * keys in one Raft group without a {tag}.
 *
 *   bull:* queue:*,queues     Spaces separate families, and commas their names.  A final star makes
 *                             a name a prefix, and \xNN is any byte.  The first match counts.
 *
 * A key's *place* is the number that decides its partition.  It is the key's hash slot, except that
 * a family replaces the slot's five high bits with those of the slot of its first name.  So a
 * family is confined to 1/32 of the partitions, which belong to one group unless there are more
 * than 32 groups.
 *
 * Names are compared with the part of a key that is hashed for its slot.  So a {tag} overrides the
 * rest of a key, and `k` is still stored with `{k}suffix`, as in Redis Cluster.
 *
 * Two kinds of keys are constructed to land in a given partition, so they are never in a family:
 * hidden keys (database_prefix.h), and decimal numbers, by which tools name a partition in READOUT.
 *
 * Stored data depends on how places are computed, so that must not change.  The module is pure: it
 * uses no clock, I/O or randomness.
 */
#pragma once

#include "base/limits.h"
#include "base/slice.h"

#include <stdint.h>

enum { FAMILY_PLACES = 512 };

struct family_name {
    /* The offset and size of this key name or prefix in families.bytes, where it is stored
     * unescaped and without a trailing star. */
    uint16_t at, size;
    uint8_t family;
    bool is_prefix;
};

/* The parsed `together` option, whose rules list the key names and prefixes (families) to keep in
 * one Raft group.  A zeroed struct has no rules, and the struct may be copied. */
struct families {
    uint32_t count, names_count;
    /* True for each byte value with which some configured key name or prefix begins.  Most keys
     * fail this test, and need no further comparison. */
    bool is_first_byte[UINT8_MAX + 1];
    uint16_t first_places[FAMILY_NAMES_MAX];
    struct family_name names[FAMILY_NAMES_MAX];
    char bytes[FAMILIES_TEXT_BYTES_MAX];
    /* The rules in their canonical printable form, so that equal rules have equal texts. */
    char text[FAMILIES_TEXT_BYTES_MAX + 1];
};

/* Parses the untrusted text of the `together` option, which keeps related keys in one Raft group.
 * Returns NULL on success, or else an error message, and then leaves `out` unchanged. */
[[nodiscard]] const char *families_parse(struct slice text, struct families *out);
/* Returns whether `text`, a value of the `together` option, names no keys to keep together, or
 * parses to the same rules as `families`. */
bool families_satisfy(const struct families *families, struct slice text);
/* Returns the 1-based position of a key name or prefix in the `together` option that can never
 * match, because an earlier family of names takes all of its keys.  Returns 0 if there is none. */
uint32_t families_find_shadowed(const struct families *families);

uint16_t families_place(const struct families *families, struct slice key);

/* Returns the number that decides a key's partition: its hash `slot`, remapped into the range of
 * `family`, a set of keys that are kept in one Raft group. */
static inline uint16_t family_place(const struct families *families, uint32_t family, uint32_t slot)
{
    return (uint16_t)(families->first_places[family] + slot % FAMILY_PLACES);
}
