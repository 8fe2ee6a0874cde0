/*
 * index_sync.h — drives this node's search indexes (search/indexes.h) in the loop, and tells them
 * what the catalog defines.
 *
 * A node with a replica of partition 0 looks there, and announces the catalog's revision when the
 * definitions change.  Any other node reads them with FT._DUMP when it hears of a new revision, or
 * when a query or a flush suggests a change.  While it has an index it also reads them twice a
 * minute, since an announcement can be lost.  No answer to a client depends on any of this.
 */
#pragma once

#include "request/request.h"
#include "search/definitions.h"

struct dispatch;
struct index_sync;
struct log;

/* The reply of FT._DUMP, whose bytes it borrows. */
struct index_dump {
    uint64_t revision;
    uint32_t count;
    struct index_definition all[SEARCH_INDEXES_MAX + SEARCH_ALIASES_MAX];
};
MUST_USE bool index_dump_read(struct slice resp, struct index_dump *out);

/* Gives the keyspace its indexes. */
struct index_sync *index_sync_new(struct dispatch *dispatch, struct log *log);
/* After forwarding has ended.  NULL is allowed. */
void index_sync_free(struct index_sync *sync);
/* Once per iteration, after apply and before queries go on. */
void index_sync_step(struct index_sync *sync);
/* The node may lack definitions, since it has read none since its start.  Not while its
 * partition 0 is damaged: waiting may not help then. */
bool index_sync_is_uninformed(const struct index_sync *sync);
/* Whether a write has to wait for the backlog of an index.  Its connection is woken afterwards. */
bool index_sync_delays(const struct index_sync *sync, const struct request *request);
