/*
 * diverged_log_handling.h — handles a fork in a group's history, in which a leader contradicts
 * entries that are committed on this node.
 *
 * A fork needs a member that has forgotten what it acknowledged, as when its volume is rolled back.
 * The leader's history goes on, since a majority follows it.  But this node may have the only copy
 * of the other history, so it discards nothing before its files are set aside.
 *
 *   a group of partitions   The replica is suspended (raft_distrust) while the node copies its
 *                           files (storage/data_dir_live_copy.h).  Then it is vacated, and fetched
 *                           anew. The node's other groups go on: they may need it for their
 *                           majority.
 *   the meta group          It cannot be vacated.  The node moves its files aside and joins anew,
 *                           if the others surely have a majority in all groups.  Else it waits to
 *                           be replaced: several nodes may be contradicted at once.
 *
 * A restart forgets a contradiction whose copy is not complete.  Only an operator deletes a copy.
 *
 * Read next: removal.h, cluster/raft/election.c (why the later history wins).
 */
#pragma once

#include "base/buffer.h"
#include "io/io.h"
#include "storage/data_dir_quarantine.h"

struct cluster;
struct data_copy;

/* The state of the backups that a node makes when its history has forked.  It is part of struct
 * cluster, and zero-initialised. */
struct forks {
    /* The running copy of the data directory, owned by this struct, or NULL if none is being
     * made. */
    struct data_copy *copy;
    /* The name of the folder that the data directory is being copied to. */
    char name[DATA_ASIDE_NAME_BYTES];
    uint64_t retry_ms;
    /* The number of folders in the data directory that hold backups of forked histories. */
    uint32_t aside;
    /* The time at which the backup folders are counted again. */
    uint64_t count_ms;
    /* The background listing of the data directory that counts the backup folders.  A copy that
     * begins meanwhile makes the result stale. */
    struct io_file_op listing;
    struct buffer names;
    bool is_listing, is_listing_outdated;
    bool awaits_replacement;
};

void forks_start(struct cluster *cluster);
void forks_deinit(struct forks *forks);
/* Handles the completion of a file operation for the backups of forked histories.  Returns false if
 * the event belongs to another module. */
bool forks_take_event(struct cluster *cluster, const struct io_event *event);
bool forks_is_busy(const struct forks *forks);
/* Looks for replicas whose history has forked from their leader's, and backs them up or discards
 * them.  Call it a few times a second. */
void forks_look(struct cluster *cluster);
/* Advances the backup of a forked history, if one is running.  Call it in each turn of the event
 * loop. */
void forks_step(struct cluster *cluster);

/* Returns true if a data group's leader contradicts entries that are committed on this node, and
 * the replica's files are not backed up yet. */
bool forks_hold_data(const struct cluster *cluster);
