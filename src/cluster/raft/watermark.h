/*
 * watermark.h — up to where must a replica have applied its log, to answer a linearizable read?
 *
 * Asked without a leader and without a clock.  Members say where their logs end.  The watermark is
 * the end of the most up-to-date of these logs, in the order in which votes compare them, once
 * those who answered are a quorum of the configuration in force *in that log*: a majority of both
 * halves of a joint one.
 *
 * Why that is enough: these are the very members that would elect the holder of that log, and
 * whoever may be elected has everything that is committed (Leader Completeness, Raft §5.4).  So
 * the log contains each entry that was committed before the question was asked.  Only that log's
 * configuration is the right one: a later entry in a log that was left behind may name members of
 * whom no majority has to know what the others have committed since.
 *
 * The commit index would not do: a member learns of it later than the client of its answer.
 *
 * Nothing behind the commit index is served either, though a majority may hold it already: the
 * leader may not have counted that yet, and would answer the next read without it.
 *
 * Who does not count: learners, another incarnation of a member, and logs that may have lost what
 * they acknowledged (README.md, suspects).  The caller leaves them out.
 *
 * Read next: quorum.h, request/exec/read/quorum.h (who asks).
 */
#pragma once

#include "cluster/raft/quorum.h"

/* What a member said of its log. */
struct raft_log_end {
    bool is_said;
    uint64_t term, index; /* of its last entry */
    uint64_t commit;
};

static inline bool raft_log_is_behind(const struct raft_log_end *log,
                                      const struct raft_log_end *other)
{
    return log->term != other->term ? log->term < other->term : log->index < other->index;
}

/* True when no log that was heard of reaches as far as this one: then the configuration that counts
 * is the one in force in it. */
bool raft_log_leads(const struct raft_config *config,
                    const struct raft_log_end ends[RAFT_PEERS_MAX], const struct raft_log_end *log);
/* Whether those who granted are enough for a read: quorum_tally. */
enum raft_tally raft_read_tally(const struct raft_config *config,
                                const enum raft_vote votes[RAFT_PEERS_MAX]);
/* ends[i]: of config->members[i]; `config`: in force in the most up-to-date of these logs.  False:
 * not enough of them count. */
bool raft_watermark(const struct raft_config *config,
                    const struct raft_log_end ends[RAFT_PEERS_MAX], struct raft_log_end *out);
