/*
 * substitutes.h — restores a missing replica on any node that has room, while the node that should
 * hold it has none.
 *
 * The placement knows nothing of room.  So when a group lacks a voter and a node refuses it, all
 * other nodes with room offer to take it (status/capacity_check.h), and its leader chooses one.
 * That *substitute* comes as in any move.  It then is a voter that is to go, and stays like all
 * such voters until the other node has room (migration_narrow).
 *
 * Read next: rebalance.h.
 */
#pragma once

struct cluster;
struct migration;
struct replica;

/* Adds substitutes to the goal of a migration that was narrowed, for the voters that it lacks or
 * that are down. */
void substitutes_add(struct cluster *cluster, const struct replica *replica,
                     struct migration *migration);
