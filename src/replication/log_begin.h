/*
 * log_begin.h — where the log of a group ends and the next one's begins, as bytes.
 *
 *   ENTRY_END       u64 attempt, u64 term            the group's last entry, if the attempt is
 *                                                    committed (meta/layout.h)
 *   AOF_LAYOUT      the layout                       this node's replicas are those of its groups
 *   AOF_LOG_BEGIN   u64 index, u64 term, u64 attempt, u32 width, a configuration
 *
 * AOF_LOG_BEGIN says that the group's log is empty behind (index, term), and that its partitions
 * are as the groups of that width left them when they ended for that attempt.  Attempt 0: as they
 * are, by an operator's word.
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"
#include "cluster/raft/confchange.h"
#include "cluster/raft/raft.h"

struct log_end {
    uint64_t attempt; /* 0: none */
    uint64_t term;    /* messages of this term and later ones are the next groups' */
};

struct log_begin {
    struct raft_snapshot base;
    uint64_t attempt;
    uint32_t width_before;
};

enum { LOG_END_BYTES = 16, LOG_BEGIN_BYTES_MAX = 3 * 8 + 4 + RAFT_CONFIG_BYTES_MAX };

void log_end_write(const struct log_end *end, char to[LOG_END_BYTES]);

/* Returns its size. */
size_t log_begin_write(const struct log_begin *begin, char *to);

/* Untrusted bytes. */
MUST_USE bool log_end_read(struct slice body, struct log_end *out);
MUST_USE bool log_begin_read(struct slice body, struct log_begin *out);
