/*
 * disk_full_stall_detector.h — detects that this node's disk is full or stalled, so that the node
 * gives up leadership.
 *
 * A leader's writes wait for its own disk as well as for the followers'.  A leader with a full disk
 * cannot log what others could, and one with a stalled disk answers no client.  So such a node
 * leads no group as long as another node can.  It goes on as a follower, and gets leadership back
 * automatically when its disk has been healthy for a while (leadership.h).  Writes that reach a
 * leader with a full disk wait for its successor (replication/disk_full_write_policy.h).
 *
 * Every node reports its disk state (replica_alerts.h), so that no other node hands it leadership
 * meanwhile.  If all disks are in the same state, leadership does not move.  The last resort is
 * Raft's own watchdog, which steps down regardless of the successor (raft_options.disk_stall_ms).
 *
 * Read next: replica_alerts.h, leadership.h.
 */
#pragma once

#include <stdint.h>

struct cluster;

/* The health of a node's disk.  The values are part of the wire format in replica_alerts_wire.h. */
enum disk_state {
    DISK_OK,
    /* The node cannot store writes, for lack of room or because it has lost files. */
    DISK_FULL,
    /* A write or read has not completed for several election timeouts. */
    DISK_STALLED,
    DISK_STATES,
};

struct disk_watch {
    enum disk_state state;
    /* The free disk space as last measured (node/free_space.h), or a negative number if it is
     * unknown. */
    int64_t free_bytes;
    /* The sequence number up to which the log was durable at the last check. */
    uint64_t durable;
    /* The last time at which the log had made progress on disk or had nothing to write. */
    uint64_t moved_ms;
    /* The time from which a disk that was full or stalled counts as healthy again. */
    uint64_t well_ms;
    /* The start time of the oldest pending read of a value that is only on disk. */
    uint64_t read_began_ns;
    /* The total time spent in long commands, as of the last check of the disk. */
    uint64_t busy_ms;
    /* The total time for which the event loop was blocked by long commands or process pauses.  This
     * time does not count as waiting for the disk. */
    uint64_t away_ms;
    /* The value of `away_ms` at the last check before the oldest pending read began. */
    uint64_t read_away_ms;
};

/* Returns "OK", "FULL" or "STALLED". */
const char *disk_state_name(enum disk_state state);
/* Returns the state of this node's disk, or the one that another member has reported. */
enum disk_state disk_state_of(const struct cluster *cluster, uint64_t node);
/* Checks the disk and updates its state.  A member calls it a few times a second; `late_ms` says
 * how overdue this call is. */
void disk_watch_step(struct cluster *cluster, uint64_t late_ms);
