/*
 * backlog.h — the latest changes of this node's partitions, kept in memory for consumers.
 *
 * Every replica records what it applies, so a consumer can go on at any of them.  The records are
 * kept by partition, which splits and merges of groups leave alone.  A partition's records have no
 * hole: they end when it gets other contents than its log gave it, and begin anew later.  Those of
 * a partition that has moved away stay readable.  So do those from before a restart if it
 * catches up by a snapshot: readers stop at the *gap* behind them, and go on at another replica.
 *
 * At its limit the oldest records go.  Nothing ever waits for a consumer.
 *
 * Read next: change_record.h, changes/changes.h.
 */
#pragma once

#include "partition/change_record.h"

struct backlog;
struct entry;
struct shard;
struct stash;

struct backlog *backlog_new(struct shard *shard);
void backlog_free(struct backlog *backlog); /* NULL is allowed */
/* At first, and then several times a second. */
void backlog_tend(struct backlog *backlog, uint64_t limit_bytes);

/* Between two entries. */
void backlog_save(struct backlog *backlog, struct stash *stash);
/* Into a new one, after recovery.  False: some partition is not where it was then.  One that is
 * behind goes on recording when it has caught up. */
bool backlog_load(struct backlog *backlog, struct stash *stash, uint64_t limit_bytes);

uint64_t backlog_bytes(const struct backlog *backlog);
/* The time of the newest change that had to go, or at which the backlog began. */
uint64_t backlog_since_ms(const struct backlog *backlog);

/* Around applying an entry of keys.  The stamp of a batch's part is that of the batch. */
void backlog_begin(struct backlog *backlog, const struct entry *entry);
void backlog_end(struct backlog *backlog, const struct entry *entry);
/* In their place: the entry is passed over. */
void backlog_miss(struct backlog *backlog, const struct entry *entry);

/* Stand in frames: never renumber. */
enum backlog_status {
    BACKLOG_ALL,  /* all that it has was appended */
    BACKLOG_MORE, /* some was, up to the marks */
    BACKLOG_CUT,  /* some bytes were, perhaps none; there are no marks */
    BACKLOG_GONE, /* its records begin later: above the mark `through` */
    BACKLOG_NONE, /* it does not record the partition at present */
    BACKLOG_STATUSES,
};

struct backlog_read {
    uint32_t partition;
    uint64_t after;    /* the records above this stamp ... */
    uint64_t skip;     /* ... without their first bytes */
    size_t bytes_fair; /* it stops at the first marks beyond so many bytes */
    size_t bytes_max;
    uint64_t floor; /* records up to this stamp count as gone */
};

enum backlog_status backlog_read(struct backlog *backlog, const struct backlog_read *read,
                                 struct buffer *out, struct change_marks *out_marks);
