/*
 * split_merge_records.h — encodes the records that end a group's log and begin the next group's
 * log, when groups are split or merged.
 *
 *   ENTRY_END       u64 attempt, u64 term            the group's last entry, if that attempt to
 *                                                    split or merge is committed
 *                                                    (meta/group_split_merge_state.h)
 *   AOF_LAYOUT      the layout                       this node's replicas are those of its groups
 *   AOF_LOG_BEGIN   u64 index, u64 term, u64 attempt, u32 width, a configuration
 *
 * AOF_LOG_BEGIN says that the group's log is empty after (index, term), and that its partitions are
 * as the groups of that width left them when they ended for that attempt.  With attempt 0 the
 * partitions are taken as they are, on an operator's order.
 */
#pragma once

#include "base/slice.h"
#include "cluster/raft/confchange.h"
#include "cluster/raft/raft.h"

struct log_end {
    /* The number of the attempt to split or merge the groups for which the log ends, or 0 if there
     * is none. */
    uint64_t attempt;
    /* Raft messages of this term and later terms belong to the groups that result from the split or
     * merge. */
    uint64_t term;
};

struct log_begin {
    struct raft_snapshot base;
    uint64_t attempt;
    uint32_t width_before;
};

enum { LOG_END_BYTES = 16, LOG_BEGIN_BYTES_MAX = 3 * 8 + 4 + RAFT_CONFIG_BYTES_MAX };

void log_end_write(const struct log_end *end, char to[LOG_END_BYTES]);

/* Encodes the body of an AOF_LOG_BEGIN record into `to`, and returns its size. */
size_t log_begin_write(const struct log_begin *begin, char *to);

/* Decodes the body of an ENTRY_END, and returns false if it is malformed.  Like log_begin_read, it
 * accepts untrusted bytes. */
[[nodiscard]] bool log_end_read(struct slice body, struct log_end *out);
[[nodiscard]] bool log_begin_read(struct slice body, struct log_begin *out);
