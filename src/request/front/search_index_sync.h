/*
 * search_index_sync.h — keeps this node's search indexes (search/local_indexes.h) in line with
 * their definitions in the catalog, and drives their work from the event loop.
 *
 * A node with a replica of partition 0 reads the definitions there, and announces the catalog's
 * revision when they change.  Any other node reads them with FT._DUMP when it hears of a new
 * revision, or when a query or a flush suggests a change.  While it has an index it also reads them
 * twice a minute, since an announcement can be lost.  No answer to a client depends on any of this.
 */
#pragma once

#include "request/request.h"
#include "search/index_definitions.h"

struct dispatch;
struct index_sync;
struct log;

/* The parsed reply of FT._DUMP, which lists all index definitions.  It points into the reply's
 * bytes. */
struct index_dump {
    uint64_t revision;
    uint32_t count;
    struct index_definition all[SEARCH_INDEXES_MAX + SEARCH_ALIASES_MAX];
};
[[nodiscard]] bool index_dump_read(struct slice resp, struct index_dump *out);

/* Creates the node's search indexes, and attaches them to the keyspace. */
struct index_sync *index_sync_new(struct dispatch *dispatch, struct log *log);
/* Frees the indexes.  Call it after forwarding has shut down.  NULL is allowed. */
void index_sync_free(struct index_sync *sync);
/* Refreshes the index definitions and does a slice of indexing.  Call it once per loop iteration,
 * after applying entries and before resuming queries. */
void index_sync_step(struct index_sync *sync);
/* Returns true if the node may lack index definitions, because it has read none since it started.
 * Returns false while its partition 0 is damaged, since waiting may not help then. */
bool index_sync_lacks_definitions(const struct index_sync *sync);
/* Returns true if a write has to wait until an index has worked off its backlog.  The write's
 * connection is woken afterwards. */
bool index_sync_delays(const struct index_sync *sync, const struct request *request);
