/*
 * forks.h — a leader contradicts what is committed here: the group's history has forked.
 *
 * That takes a member that has forgotten what it acknowledged, as when its volume is rolled back.
 * The leader's history goes on, since a majority follows it.  But this node may have the only copy
 * of the other one, so it gives up nothing before its files are set aside.
 *
 *   a group of partitions   The replica stands still (raft_distrust) while the node copies its
 *                           files (storage/data_copy.h).  Then it is vacated, and fetched anew.
 *                           The node's other groups go on: they may need it for their majority.
 *   the meta group          It cannot be vacated.  The node moves its files aside and joins anew,
 *                           if the others surely have a majority in all groups.  Else it waits to
 *                           be replaced: several nodes may be contradicted at once.
 *
 * A restart forgets a contradiction whose copy is not complete.  Only people delete a copy.
 *
 * Read next: removal.h, cluster/raft/election.c (why the later history wins).
 */
#pragma once

#include "base/buffer.h"
#include "io/io.h"
#include "storage/data_aside.h"

#include <stdbool.h>

struct cluster;
struct data_copy;

/* Part of struct cluster; it begins as zeros. */
struct forks {
    struct data_copy *copy;           /* owned; NULL: none is being made */
    char name[DATA_ASIDE_NAME_BYTES]; /* of its folder */
    uint64_t retry_ms;
    uint32_t aside;    /* folders of forks in the data directory ... */
    uint64_t count_ms; /* ... which are counted again then */
    /* A worker lists the directory for that.  A copy that begins meanwhile outdates the list. */
    struct io_file_op listing;
    struct buffer names;
    bool is_listing, is_listing_outdated;
    bool awaits_replacement;
};

void forks_start(struct cluster *cluster);
void forks_deinit(struct forks *forks);
/* Returns whether the event was the end of one of its file operations. */
bool forks_take_event(struct cluster *cluster, const struct io_event *event);
bool forks_is_busy(const struct forks *forks);
/* A few times a second. */
void forks_look(struct cluster *cluster);
/* Once per iteration. */
void forks_step(struct cluster *cluster);

/* A replica of partitions is contradicted, and its files are not set aside yet. */
bool forks_hold_data(const struct cluster *cluster);
