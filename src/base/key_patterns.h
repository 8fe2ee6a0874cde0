/*
 * key_patterns.h — a list of glob patterns for keys, with spaces between them.  Pure.
 */
#pragma once

#include "base/limits.h"
#include "base/slice.h"

#include <stdint.h>

#define REDELIVER_EXAMPLE "redeliver \"queue:* celery*\""
/* CONFIG SET takes any patterns for `redeliver` under this name.  Releases up to 0.7.0 did not
 * check them, and a restore or a standby has to carry what those have stored. */
#define REDELIVER_UNCHECKED "redeliver-unchecked"

struct key_pattern {
    /* The pattern is this part of the list's text. */
    uint16_t offset, size;
    /* So many of its first bytes stand for themselves. */
    uint16_t literal_size;
};

/* A zeroed list is empty. */
struct key_patterns {
    /* Equal texts have equal fingerprints on all nodes.  Only an empty list has 0. */
    uint32_t fingerprint;
    uint32_t count;
    char text[KEY_PATTERNS_BYTES_MAX];
    struct key_pattern items[KEY_PATTERNS_BYTES_MAX / 2];
};

/* Says why the text is probably not what its author meant, or returns NULL. */
const char *key_patterns_trouble(struct slice text);
/* Takes any text of at most KEY_PATTERNS_BYTES_MAX. */
void key_patterns_init(struct key_patterns *patterns, struct slice text);
/* A key matches in any database, and a hidden key never does. */
bool key_patterns_match(const struct key_patterns *patterns, struct slice key);
