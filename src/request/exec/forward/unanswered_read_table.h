/*
 * unanswered_read_table.h — a hash table of the unanswered forwarded reads, in which a later write
 * finds the reads of its keys that have to be logged (forward_logged_reads.c).
 *
 * A read is found by its connection and group, and by its connection and each of its keys.  A read
 * that may have several keys is *wide*.  Its keys are hashed only when a write of its own
 * connection is looked up, so a connection that only reads does not pay for the others.
 */
#pragma once

#include "command/command.h"

struct kept;
struct keyspace;

enum { READ_BUCKETS = 4096 };

/* A hash chain node under which a read can be found, by one key or by its group.  Each bucket has
 * its newest node first. */
struct read_link {
    struct read_link *next, **back;
    struct kept *read;
    uint64_t what;
};

/* The hash chain nodes that are embedded in a forwarded read.  They are zeroed while the read is
 * not in the table. */
struct read_links {
    struct read_link by_group, by_key;
    /* An owned array with a chain node for each key of a multi-key read, allocated when its keys
     * are hashed. */
    struct read_link *by_keys;
    uint32_t keys_count;
    struct kept *next_taken;
};

struct read_table {
    uint64_t count, unhashed;
    struct read_link *buckets[READ_BUCKETS];
};

static inline bool read_is_in_table(const struct read_links *links)
{
    return links->by_group.back != NULL;
}

void read_table_add(struct read_table *table, struct kept *read);
void read_table_remove(struct read_table *table, struct kept *read);

/* Hashes the keys of the connection's multi-key reads for this group, so that they can be looked
 * up.  Returns false if the connection surely has no read for the group. */
bool read_table_prepare(struct read_table *table, const struct keyspace *keyspace,
                        uint64_t connection, uint32_t group);

/* These return true if the connection has an unanswered read of the key with this hash: any read,
 * or one that may have several keys. */
bool read_table_has_key(struct read_table *table, uint64_t connection, uint64_t hash);
bool read_table_has_wide(struct read_table *table, uint64_t connection, uint64_t hash);

/* These remove the connection's reads of a key, or of a group, and return the oldest.  The others
 * are linked by `next_taken`.  The first function requires that no multi-key read has the key. */
struct kept *read_table_take_key(struct read_table *table, uint64_t connection, uint64_t hash);
struct kept *read_table_take_all(struct read_table *table, uint64_t connection, uint32_t group);
