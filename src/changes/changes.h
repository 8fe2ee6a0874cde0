/*
 * changes.h — the stream of committed changes: one order of all commits, which any node can serve
 * from any recent position.
 *
 *   leader      stamps each entry                           base/stamp.h
 *   replicas    record what they apply, as Redis commands   partition/backlog.h
 *   any node    pulls the records of all partitions,        pull.h
 *               merges them by stamp,                       merge.h, cursor.h
 *               and sends the commits to its consumer       feed.h, psync/
 *
 * This file is what a node does for the consumers of all nodes.  It keeps a backlog while any of
 * them has had a consumer lately, and answers pulls.  An idle group would hold up every merge, so
 * its leader logs an empty entry when a consumer needs a higher stamp.
 */
#pragma once

#include "base/buffer.h"
#include "base/limits.h"
#include "base/list.h"

struct config;
struct log;
struct peer_event;
struct shard;

/* Numbers are varints (base/wire.h). */
enum {
    PEER_FRAME_CHANGES_WANTED = 170, /* RAFT channel: for how many ms more to keep a backlog */
    /* CLIENT channel: id, the stamp that groups should reach, count, and so many times partition,
     * after, skip (struct backlog_read).  From 0.5 on a 1 may follow: only a node that is up since
     * `after` is to answer. */
    PEER_FRAME_CHANGES_PULL = 171,
    /* Its answer: id, then for each partition its number, u32 size, bytes, status, marks.  The
     * second mark of BACKLOG_GONE is the stop of the absence in which `after` lies, or 0. */
    PEER_FRAME_CHANGES_RECORDS = 172,
};

/* The stamps between a clean stop and the next start (restart.h). */
struct absence {
    uint64_t stop, start;
};

/* The stamps for which this node cannot vouch. */
struct changes_past {
    uint64_t floor; /* what was committed up to this one may have been lost since */
    uint32_t count;
    struct absence absences[CHANGES_ABSENCES_MAX]; /* the oldest first */
};

struct changes {
    struct shard *shard;
    const struct config *config;
    struct log *log;
    struct psync *psync;   /* owned */
    uint64_t memory_bytes; /* the node's; set by the node */
    struct list cursors;
    uint32_t cursors_count;
    uint64_t history;      /* of the backlog and the cursors */
    uint64_t started;      /* the first stamp of this process */
    uint64_t wanted_stamp; /* for the groups that this node leads; 0: none */
    uint64_t pulls;        /* numbers them */
    /* In the shard's timer_ms. */
    uint64_t wanted_until_ms, next_tend_ms, next_tell_ms;
    uint64_t stop_ms; /* the node is stopping, and its streams end then at the latest; 0: no */
    struct changes_past past;
};

/* All are borrowed. */
struct changes *changes_new(struct shard *shard, const struct config *config, struct log *log);
void changes_free(struct changes *changes); /* after its cursors; NULL is allowed */

/* Once per iteration, after apply and before the log is written. */
void changes_step(struct changes *changes, bool is_stopping);
uint64_t changes_deadline_ms(const struct changes *changes); /* in the shard's timer_ms */
/* Sees the events of RAFT and CLIENT links.  True: it was a frame of its own. */
bool changes_on_event(struct changes *changes, const struct peer_event *event);

/* Committed writes may be lost by now: this node serves no stream from before. */
void changes_break(struct changes *changes);
/* Of the backlog and the cursors. */
uint64_t changes_bytes(const struct changes *changes);
uint64_t changes_backlog_limit(const struct changes *changes);

/* ── for cursors ─────────────────────────────────────────────────────────────────────────────── */

/* There is a consumer. */
void changes_want(struct changes *changes);
/* One may come back within this time. */
void changes_want_for(struct changes *changes, uint64_t ms);
/* Appends the RECORDS for an untrusted PULL. */
void changes_answer(struct changes *changes, struct slice pull, size_t bytes_max,
                    struct buffer *out);
