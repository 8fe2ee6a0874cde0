/*
 * span_prefixes.h — the prefixes of the keys whose requests span groups most, or would after a
 * split.  request/front/spanning.h takes the samples.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

struct reply;

enum { SPAN_PREFIXES = 16, SPAN_PREFIX_BYTES = 48 };

/* What would keep a request out of transactions: a setting, or only a common {tag}. */
enum span_remedy { REMEDY_INDEPENDENT, REMEDY_TOGETHER, REMEDY_TAG, REMEDIES };

struct span_prefix {
    /* The name is a pattern of printable characters, and is empty while the place is free. */
    char name[SPAN_PREFIX_BYTES + sizeof("*")];
    /* About so many requests were counted since the prefix got this place. */
    uint64_t requests[REMEDIES];
    /* This adds the requests of the prefixes that it has displaced. */
    uint64_t rank;
};

/* A zeroed table is empty. */
struct span_prefixes {
    struct span_prefix items[SPAN_PREFIXES];
};

/* Counts so many requests once for each prefix among two of their keys. */
void span_prefixes_note(struct span_prefixes *prefixes, const struct slice keys[2],
                        enum span_remedy remedy, uint64_t requests);
/* Halves all counts. */
void span_prefixes_age(struct span_prefixes *prefixes);
/* Writes an array of maps, with the most requests first. */
void span_prefixes_write(const struct span_prefixes *prefixes, struct reply *reply);
