/*
 * queries.h — searches: a query sees every write that was acknowledged before it.
 *
 * The client's node coordinates.  It picks one replica of each group, its own if it can, and asks
 * each node for one part.  A part names partitions, so it outlasts splits and merges.  What a node
 * refuses or does not answer goes to the next replica.  The reply covers each partition exactly
 * once, or is an error.  A short query at the leader of all groups is answered within queries_add.
 *
 * The coordinator starts with the definition that it knows.  The part with partition 0 compares
 * that with the catalog after its barrier, and the query starts over if they differ.  So no copy of
 * a definition needs a lease.
 *
 *   queries.c    the loop, and frames as they come     part.c      one node's answer
 *   query.c      the coordinator's rounds              barrier.c   its wait for writes
 *   scatter.c    one round: replicas and retries       jobs.c      slices and fairness
 *   serve.c      parts that other nodes ask for        info.c      FT.INFO
 *   unbuilt.c    keys that an index lacks              cursors.c   results that are read in pages
 *
 * Read next: request/front/search.c (transactions, DD), wire/query_wire.h, search/indexes.h.
 */
#pragma once

#include "request/common/common.h"

struct peer_event;
struct queries;
struct search_schema;

struct queries *queries_new(struct dispatch *dispatch);
void queries_free(struct queries *queries); /* the askers get no answer */

static inline bool queries_are_for(const struct command *command)
{
    return command->run == ft_query_command;
}

/* Takes a client's request that has an asker, and answers it now or later.  Until then it counts in
 * conn_order.queries.
 *
 * It also takes a command that changes an index, and only checks its user.  The answer is then an
 * error, or a string: the index's u64 id, and the keys to delete, each with its size before it. */
void queries_add(struct queries *queries, const struct request *request);
/* A list of this size may be incomplete. */
enum { QUERY_KEYS_BYTES = 1 << 20 };
/* Whether the request's user has the rights that its command needs on this index. */
bool queries_allow(const struct queries *queries, const struct request *request,
                   const struct search_schema *schema);
/* Whether a connection that has only queries under way may start another. */
bool queries_have_room(const struct queries *queries, const struct conn *conn);

/* Events of all links.  True: it was a frame for this module. */
bool queries_on_peer_event(struct queries *queries, const struct peer_event *event);
/* Once per turn, after apply and indexes_step. */
void queries_step(struct queries *queries);
uint64_t queries_deadline_ms(const struct queries *queries); /* in the shard's timer_ms */
uint64_t queries_held_bytes(const struct queries *queries);  /* they count as clients' memory */
