/*
 * read_table.h — the unanswered reads that a later write may still pair with (forward_pairs.c).
 *
 * A read is found by its connection and group, and by its connection and each of its keys.  One
 * that may have several keys is *wide*.  Its keys are hashed only when a write of its own
 * connection is looked up, so a connection that only reads does not pay for the others.
 */
#pragma once

#include "command/command.h"

struct kept;
struct keyspace;

enum { READ_BUCKETS = 4096 };

/* One way to find a read.  A bucket has its newest link first. */
struct read_link {
    struct read_link *next, **back;
    struct kept *read;
    uint64_t what;
};

/* The part of a kept read that belongs to the table.  A zeroed one is not in it. */
struct read_links {
    struct read_link by_group, by_key;
    struct read_link *by_keys; /* owned: those of a wide read, once they are hashed */
    uint32_t keys_count;
    struct kept *next_taken;
};

struct read_table {
    uint64_t count, unhashed;
    struct command_args args; /* owned: scratch of decoding */
    struct read_link *buckets[READ_BUCKETS];
};

static inline bool read_is_in_table(const struct read_links *links)
{
    return links->by_group.back != NULL;
}

void read_table_add(struct read_table *table, struct kept *read);
void read_table_remove(struct read_table *table, struct kept *read);

/* False if the connection surely has no read for the group.  Else the table is ready to be asked
 * for their keys. */
bool read_table_prepare(struct read_table *table, const struct keyspace *keyspace,
                        uint64_t connection, uint32_t group);

/* Whether the connection has a read of the key, and whether it has a wide one. */
bool read_table_has_key(struct read_table *table, uint64_t connection, uint64_t hash);
bool read_table_has_wide(struct read_table *table, uint64_t connection, uint64_t hash);

/* These remove reads, and return the oldest.  The others follow it by `next_taken`.  The first is
 * for a key that has no wide read. */
struct kept *read_table_take_key(struct read_table *table, uint64_t connection, uint64_t hash);
struct kept *read_table_take_all(struct read_table *table, uint64_t connection, uint32_t group);
