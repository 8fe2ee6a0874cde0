/*
 * census.h — how many keys the whole cluster has, for INFO keyspace.
 *
 * A node holds only some partitions, and its replicas may lag.  So INFO waits for a round in which
 * the node asks every leader.  One round runs at a time, and serves all clients that asked before
 * it began.  INFO must answer in a broken cluster, too: a round ends after CENSUS_WAIT_MS, and a
 * partition whose leader was silent is counted from the local replica, or as it was last reported.
 *
 *   CENSUS_ASK    u64 round
 *   CENSUS_TELL   u64 round, and for each partition that the sender leads: u16 partition, u16 with
 *                 a bit for each database that has keys, and for each of those: u64 keys, u64 keys
 *                 that expire, u64 their mean time of expiry (Unix ms)
 */
#pragma once

#include "storage/kv/keyspace.h"

struct census;
struct cluster;
struct conn;
struct peer_event;

enum { PEER_FRAME_CENSUS_ASK = 155, PEER_FRAME_CENSUS_TELL = 156 }; /* CLIENT channel */

void census_free(struct census *census); /* NULL is allowed */
/* True: the connection is suspended until its round has ended, and then has to call this again. */
bool census_awaits(struct cluster *cluster, struct conn *conn);
/* Adds the keys of a partition to the sums of the DATABASES. */
void census_add(const struct cluster *cluster, uint32_t partition, struct kv_database *sums);

/* Once per iteration of a member's loop. */
void census_step(struct cluster *cluster);
/* When census_step is due; UINT64_MAX: no client waits.  NULL is allowed. */
uint64_t census_deadline_ms(const struct census *census);
/* True: the frame was for us. */
bool census_on_frame(struct cluster *cluster, const struct peer_event *event);
