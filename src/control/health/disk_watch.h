/*
 * disk_watch.h — whether this node's disk lets it lead.
 *
 * What a leader writes waits for its own disk as well as for others: one whose disk is full cannot
 * log what others could, and one whose disk stands still answers nobody.  So such a node leads
 * nothing as long as somebody else can.  It goes on as a follower, and the leaders come back by
 * themselves when its disk has been well for a while (leadership.h).  Writes that meet a full
 * leader wait for its successor (replication/disks.h).
 *
 * Every node tells the others (trouble.h), so that nobody gives it leadership meanwhile.  When all
 * disks are alike nothing moves.  Behind this stands raft's own watchdog, which gives up leadership
 * whoever takes it (raft_options.disk_stall_ms).
 *
 * Read next: trouble.h, leadership.h.
 */
#pragma once

#include <stdint.h>

struct cluster;

/* As it stands in trouble_wire.h. */
enum disk_state {
    DISK_OK,
    DISK_FULL,
    DISK_STALLED, /* a write or read has not come back for some election timeouts */
    DISK_STATES,
};

struct disk_watch {
    enum disk_state state;
    /* The node measures its free space (node/free_space.h).  It is negative if it is not known. */
    int64_t free_bytes;
    uint64_t durable;  /* the log was up to here when it was looked at last ... */
    uint64_t moved_ms; /* ... and since then */
    uint64_t well_ms;  /* it counts as well again from then on */
    /* The oldest read of a cold value began at this time. */
    uint64_t read_began_ns;
    /* Long commands had taken so much time at the last look. */
    uint64_t busy_ms;
    /* The loop has been away for so long in all, in long commands or because the process did not
     * run.  That time is not held against the disk. */
    uint64_t away_ms;
    /* This was `away_ms` at the look before that read. */
    uint64_t read_away_ms;
};

/* "OK", "FULL", "STALLED" */
const char *disk_state_name(enum disk_state state);
/* A few times a second, of a member.  This call comes `late_ms` after it was due. */
void disk_watch_step(struct cluster *cluster, uint64_t late_ms);
