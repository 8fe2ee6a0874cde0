/*
 * quorum_value.h — what a replica answers to a read, in a form that replicas can be compared by.
 *
 * All replicas hold prefixes of one history.  So of two of them both are right as long as
 *
 *   at the same log index            they have the same versions and replies
 *   with the same version of a key   they have the same reply, whatever they have applied
 *   with different versions          a write to the key lies between what they have applied
 *
 * The replica that is behind can often tell that there is no such write: it holds those entries.
 *
 * The reply itself is compared, run at the asker's clock and with the asker's dice: so it costs
 * each replica what the read costs, whatever its type.  Of a long value, which leaves a gap
 * (network/protocol/gap.h), only the size is compared.
 *
 * Read next: quorum.h.
 */
#pragma once

#include "partition/shard.h"
#include "wire/quorum_wire.h"

/* Runs the read against what the replica has applied.  The reply in RESP3 replaces what is in
 * `captured`, and value.reply borrows it.  value.gaps are the caller's.  A read may run many
 * times, and only the run with `is_use` counts as a use of its keys for eviction. */
struct quorum_value quorum_value_of(struct shard *shard, uint32_t group,
                                    const struct command *command, uint32_t argc,
                                    const struct slice *argv, struct read_moment moment,
                                    bool is_use, struct command_stats_delta *stats,
                                    struct buffer *captured);

/* What one replica said, and up to where it had applied its log. */
struct quorum_said {
    uint64_t version, digest, applied;
    uint64_t last_term, last_index; /* of its log */
    bool is_settled;                /* no entry behind `applied` concerns the read */
};

/* As a version: the replica did not understand the read. */
static const uint64_t QUORUM_NOT_READ = UINT64_MAX;

enum quorum_verdict {
    QUORUM_SAME,
    QUORUM_EXCUSED,     /* a write explains the difference, or one of them cannot say */
    QUORUM_OPEN,        /* nothing explains it, but one of them lacks the entries that might */
    QUORUM_CONTRADICTS, /* one of them has lost or changed something */
};

enum quorum_verdict quorum_compare(const struct quorum_said *a, const struct quorum_said *b);
