/*
 * samples.h — what sampled requests have shown: how long clients wait, for what, and which keys
 * they use most.
 *
 * A sample stands for all the requests since the sample before, and counts as so many.  So counts
 * here estimate requests, whatever the rate of sampling was.  answer/trace.h takes the samples.
 */
#pragma once

#include "services/meter/stats.h"

/* What a request waits for. */
enum request_part {
    PART_QUEUE,    /* its turn on this node, and the replies before it on its connection */
    PART_FORWARD,  /* the leader on another node, with all that it waits for; or an election */
    PART_DISK,     /* this node's log */
    PART_MAJORITY, /* other replicas, beyond that */
    PART_RUN,
    REQUEST_PARTS,
};

enum { TOP_KEYS = 128, TOP_KEY_BYTES = 128 };

/* The most frequent keys, by the Space-Saving algorithm: a new key replaces the one with the lowest
 * count and inherits that count, as its possible error. */
struct top_key {
    uint64_t hash, count, error;
    uint32_t database, size;
    char name[TOP_KEY_BYTES]; /* a longer one is cut */
};

struct samples {
    struct command_stats reads, writes; /* from request to reply, of this node's clients */
    /* Of the requests that had this part, those that other nodes forwarded included. */
    struct command_stats parts[REQUEST_PARTS];
    struct top_key keys[TOP_KEYS];
};

const char *request_part_name(enum request_part part);
/* `key` has the form of base/database.h. */
void samples_count_key(struct samples *samples, struct slice key, uint32_t weight);
/* Halves the counts of all keys, so that old traffic fades. */
void samples_age_keys(struct samples *samples);
