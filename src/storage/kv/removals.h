/*
 * removals.h — which keys have gone lately, so that WATCH sees one that came and went.
 *
 * A node remembers the hashes of its last REMOVALS_MAX removed keys, from the first time that it is
 * asked.  What it does not know counts as removed.  That is the node's own knowledge, and no state
 * of a partition: nothing that runs from the log may ask.
 *
 * Read next: changes.h, services/transaction/watch.h.
 */
#pragma once

#include "storage/kv/keyspace.h"

/* It remembers from now on. */
void removals_begin(struct keyspace *keyspace);
/* It remembers from now on in the partitions that were replaced.  Without this call, it does so
 * from their next change.  removals_begin has been called. */
void removals_resume(struct keyspace *keyspace);
/* False: no key with this hash that was written behind `index` has left the partition. */
bool removals_since(struct keyspace *keyspace, uint32_t partition, uint64_t hash, uint64_t index);
/* False: no entry behind `index` has removed any key of the partition. */
bool removals_after(struct keyspace *keyspace, uint32_t partition, uint64_t index);
/* False: no entry behind `index` has removed a key with this hash. */
bool removals_of_after(struct keyspace *keyspace, uint32_t partition, uint64_t hash,
                       uint64_t index);
void removals_free(struct keyspace *keyspace);
