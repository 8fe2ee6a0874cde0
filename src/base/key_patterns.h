/*
 * key_patterns.h — matches keys against a space-separated list of glob patterns.  It uses no clock,
 * I/O or randomness.
 */
#pragma once

#include "base/limits.h"
#include "base/slice.h"

#include <stdint.h>

#define REDELIVER_EXAMPLE "redeliver \"mail* shop:queue:*\""
/* Under this name, CONFIG SET accepts unvalidated patterns for `redeliver`, the option that names
 * the queues whose undelivered pops are put back.  Releases up to 0.7.0 did not validate them, and
 * a restore or a standby cluster must be able to copy the patterns that those stored. */
#define REDELIVER_UNCHECKED "redeliver-unchecked"

struct key_pattern {
    /* The position of the pattern within key_patterns.text. */
    uint16_t offset, size;
    /* The length of the pattern's literal prefix, which has no glob characters. */
    uint16_t literal_size;
};

/* A parsed list of glob patterns.  A zeroed list is empty. */
struct key_patterns {
    /* A hash of the list's text, which is the same on all nodes.  It is 0 only for an empty
     * list. */
    uint32_t fingerprint;
    uint32_t count;
    char text[KEY_PATTERNS_BYTES_MAX];
    struct key_pattern items[KEY_PATTERNS_BYTES_MAX / 2];
};

/* Returns an error message if the list of patterns looks like a mistake, such as an unclosed [ or
 * commas as separators.  Otherwise returns NULL. */
const char *key_patterns_trouble(struct slice text);
/* Parses a list of patterns without validating it.  The text must have at most
 * KEY_PATTERNS_BYTES_MAX bytes. */
void key_patterns_init(struct key_patterns *patterns, struct slice text);
/* Returns whether the key, in whichever database, matches one of the patterns.  Hidden internal
 * keys never match. */
bool key_patterns_match(const struct key_patterns *patterns, struct slice key);
