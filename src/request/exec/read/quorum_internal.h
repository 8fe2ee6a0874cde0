/*
 * quorum_internal.h — the data structures of QUORUM and ALL reads, shared by quorum*.c.
 *
 *   quorum.c            queues reads, sends questions, receives answers, and gives up
 *   quorum_decide.c     decides whether a read can be answered, and with whose reply
 *   quorum_voter.c      answers the questions of other nodes
 *   quorum_prefetch.c   prefetches the keys for both sides
 *
 * The reads of one group that arrive in one event loop iteration share an *inquiry*, which sends
 * one question to each voter.  Its states are:
 *
 *   OPEN         it accepts more reads, until the iteration ends
 *   ASKED        the question is sent, and is repeated if answers are missing
 *   BACKING_OFF  the answers did not suffice, or no voters are known yet: it asks again later
 */
#pragma once

#include "base/compiler.h"
#include "base/handle_table.h"
#include "cluster/raft/leaderless_read_index.h"
#include "command/command.h"
#include "meta/members.h"
#include "request/exec/read/quorum.h"
#include "request/exec/read/quorum_result_comparison.h"

struct quorum_waiting_read {
    struct quorum_waiting_read *next;
    struct asker asker;
    const struct command *command;
    /* The partition of the read's first key. */
    uint32_t partition;
    /* The read's position in its batch (inquiry) when that was last sent to the voters. */
    uint32_t at;
    /* The offset in inquiry->replies of the reply that another node has supplied for this read. */
    size_t reply_at;
    /* The size of the reply that another node has supplied for this read, or 0 if there is none. */
    size_t reply_size;
    uint64_t reply_shown;
    /* True if the read has already run on the local replica, and so has been counted in the
     * statistics. */
    bool has_run;
    size_t call_size;
    /* The command and its arguments, encoded by forward_wire_call_write. */
    char call[] COUNTED_BY(call_size);
};

/* The answer of one member of the Raft group to a quorum read's question. */
struct quorum_voter_answer {
    bool has_answered;
    /* True if the member has a complete, trusted replica, so that its replies can be compared. */
    bool holds;
    uint64_t applied;
};

enum inquiry_state { INQUIRY_OPEN, INQUIRY_ASKED, INQUIRY_BACKING_OFF };

struct inquiry {
    /* The next batch of reads of the same group, in order of arrival. */
    struct inquiry *next;
    /* The next batch of reads that is not sent yet, in the list quorum->open. */
    struct inquiry *next_open;
    /* The id under which the question was last sent.  Its low bits hold the inquiry's slot. */
    uint64_t id;
    /* The value of the counter quorum->askings when the question was last sent. */
    uint64_t asking;
    /* The end of the log from which the Raft configuration in `config` was taken. */
    struct raft_log_end config_end;
    uint32_t slot;
    /* The number of the group that is read.  For one partition's share of KEYS or a similar
     * command, it is the partition. */
    uint32_t group;
    /* The partition of the read that was examined last, for error messages and for reporting a
     * contradiction. */
    uint32_t partition;
    bool is_all;
    /* True if `config` was learned from a voter's answer, and so takes precedence over the members
     * that a leader has announced. */
    bool has_config;
    /* True if the node that was to supply the reply has withheld it, so the leader has to
     * answer. */
    bool is_withheld;
    /* True if replicas have given contradicting replies to a read. */
    bool is_doubted;
    /* True while the batch of reads is young enough to ask the replicas again when a comparison of
     * their replies was inconclusive. */
    bool is_patient;
    uint8_t tries;
    enum inquiry_state state;
    uint64_t began_ms;
    /* The time at which the question was last sent, or in INQUIRY_BACKING_OFF the time at which it
     * is to be sent again. */
    uint64_t asked_ms;
    struct read_moment moment;
    /* After a contradiction, the node whose reply a majority contradicts, or 0 if that is
     * unknown. */
    uint64_t outvoted;
    /* The node that supplies the reply for the client, or 0 for the local replica. */
    uint64_t provider;

    /* The list of the waiting reads in this batch, which owns them. */
    struct quorum_waiting_read *first, *last;
    uint32_t count, count_asked;
    size_t bytes;

    struct raft_config config;
    /* The end of each member's log, as the member has reported it.  This array and `voters` are
     * indexed like config.members. */
    struct raft_log_end ends[RAFT_PEERS_MAX];
    struct quorum_voter_answer voters[RAFT_PEERS_MAX];
    /* An owned array of each member's result for each read, indexed by read->at * members_count +
     * member. */
    struct quorum_replica_result *said;
    /* The replies that the node `provider` has supplied for the inquiry's reads. */
    struct buffer replies;
};

/* The queue of inquiries (batches of reads) for one group at one consistency level, QUORUM or
 * ALL. */
struct asked_group {
    struct inquiry *first, *last;
    /* The highest applied index that any reply has come from, and the value of quorum->askings at
     * that time.  A read that is sent to the voters later is answered only by a replica that has
     * applied at least that index. */
    uint64_t answered_index, answered_asking;
    /* True if the group is in quorum->touched, which means that some of its reads may be ready to
     * be answered. */
    bool is_touched;
};

struct quorum_peer_link {
    uint64_t node, link;
    uint64_t incarnation;
    struct buffer out;
};

struct quorum {
    struct quorum_dependencies ground;
    /* An owned array with two queues for each possible Raft group (see group_row): one for reads at
     * QUORUM, and one for reads at ALL. */
    struct asked_group *groups;
    uint32_t partitions;
    /* An owned array of the indexes in `groups` whose reads have to be checked again. */
    uint32_t *touched;
    uint32_t touched_count;

    /* The table of all batches of reads (inquiries), indexed by the low bits of their ids.  It owns
     * them. */
    struct handles slots;
    /* The unordered list of the batches of reads that are yet to be sent to the voters. */
    struct inquiry *open;
    /* The owned list of reads at ALL that are set aside while groups split or merge. */
    struct quorum_waiting_read *aside;
    /* True if some read is still waiting, perhaps for the local replica to apply more entries. */
    bool is_waiting;
    uint64_t askings, passes;
    size_t bytes;

    struct quorum_peer_link peers[MEMBERS_MAX];
    uint32_t peers_count;
    /* The time at which the links in `peers` were last looked up. */
    uint64_t peers_ms;
    bool may_count;
    /* The time of the next periodic check of all batches of reads for timeouts and retries. */
    uint64_t look_ms;

    /* Scratch space for the arguments of a decoded read. */
    struct command_args args;
    /* A scratch buffer for the reply of a read that runs on the local replica. */
    struct buffer captured;
    /* A scratch buffer for the answers to another node's questions. */
    struct buffer answers;
    /* The keys that are collected for the next prefetch. */
    struct kv_wanted wanted[KV_PREFETCH_MAX];
    uint32_t wanted_count;
    struct quorum_stats stats;
    uint64_t logged_ms;
    /* An owned array of pending contradiction reports, by partition.  Each element is the outvoted
     * node plus one, or 0 if there is no report. */
    uint64_t *doubted;
    uint32_t doubts;

    struct cold_frame {
        uint64_t link;
        uint32_t ticket;
        /* An owned copy of the frame of questions, which waits for values from disk. */
        struct buffer body;
    } cold[COLD_READS_MAX];
    uint32_t cold_count;
};

static inline struct asked_group *asked_group_of(struct quorum *quorum, uint32_t number,
                                                 bool is_all)
{
    return &quorum->groups[2 * group_row(number, quorum->partitions) + is_all];
}

/* ── quorum.c ────────────────────────────────────────────────────────────────────────────────── */

/* Updates the table of links to the other members, at most once a millisecond. */
void quorum_peers_refresh(struct quorum *quorum);
const struct quorum_peer_link *quorum_peer(const struct quorum *quorum, uint64_t node);
/* Returns true if the local replica has complete and trusted data, so that it may answer reads. */
bool quorum_replica_is_usable(const struct quorum *quorum, const struct replica *replica);
bool quorum_leader_is_there(const struct quorum *quorum, const struct replica *replica);
/* Returns the end of the local replica's log, as this node reports it for a quorum read. */
struct raft_log_end quorum_own_end(const struct quorum *quorum, const struct replica *replica);
/* Returns true if the batch of reads still needs a valid answer from the member with this index in
 * its Raft configuration.  Learners are awaited only at ALL. */
bool inquiry_awaits(const struct quorum *quorum, const struct inquiry *inquiry, uint32_t member);
/* Discards the answers that the batch of reads has received, and makes it ask the replicas again
 * after `for_ms`. */
void inquiry_back_off(struct quorum *quorum, struct inquiry *inquiry, uint32_t for_ms);
/* Returns the node's index in the inquiry's Raft configuration, or -1 if it is not a member. */
static inline int inquiry_find(const struct inquiry *inquiry, uint64_t node)
{
    return raft_config_find(&inquiry->config, node);
}
static inline struct quorum_replica_result *
inquiry_said(const struct inquiry *inquiry, const struct quorum_waiting_read *read, uint32_t member)
{
    return &inquiry->said[(size_t)read->at * inquiry->config.members_count + member];
}
/* Forwards the batch's remaining reads to the leader, in order.  They fail instead if a
 * contradiction between replicas suggests that the leader's data may be wrong. */
void inquiry_to_leader(struct quorum *quorum, struct inquiry *inquiry);
void group_to_leader(struct quorum *quorum, struct asked_group *group);
/* Frees a read that has been answered and removed from the list of its batch, `inquiry`. */
void read_free(struct quorum *quorum, struct inquiry *inquiry, struct quorum_waiting_read *read);
/* Frees a batch that has no reads left and has been removed from its group's queue. */
void inquiry_free(struct quorum *quorum, struct inquiry *inquiry);

/* ── quorum_decide.c ─────────────────────────────────────────────────────────────────────────── */

/* Replies to all waiting reads of the group that can be answered by now. */
void group_answer_ready(struct quorum *quorum, struct asked_group *group);
/* Returns true if replicas have contradicted each other, and the leader may be the replica that is
 * wrong. */
bool inquiry_doubts_leader(const struct quorum *quorum, const struct inquiry *inquiry);
/* Writes the error message that tells the client why the inquiry's reads could not be answered. */
void inquiry_reason(const struct quorum *quorum, const struct inquiry *inquiry, char *text,
                    size_t size);

/* ── quorum_voter.c ──────────────────────────────────────────────────────────────────────────── */

/* Returns true if the local replica must not supply the reply to this read, so that the leader has
 * to answer or refuse it. */
bool quorum_withholds(const struct quorum *quorum, uint32_t group, const struct command *command,
                      const struct forward_wire_call *call, uint64_t now_ms);
/* Answers the quorum read questions in a frame from another node.  Returns false if the frame is
 * malformed. */
[[nodiscard]] bool quorum_answer(struct quorum *quorum, uint64_t link, struct slice body);

/* ── quorum_wait_for_disk.c ──────────────────────────────────────────────────────────────────── */

/* Returns true if the reads in another node's frame need values that are only on disk;
 * quorum_answer_cold then answers it later.  Values on disk must be enabled: shard->tier is not
 * NULL. */
bool quorum_keeps_cold(struct quorum *quorum, uint64_t link, struct slice body);
void quorum_answer_cold(struct quorum *quorum);

/* ── quorum_prefetch.c ───────────────────────────────────────────────────────────────────────── */

/* Queues the keys of an inquiry's reads for prefetching, because they are about to run locally.
 * quorum_prefetch_run must follow in the same loop iteration. */
void quorum_prefetch_inquiry(struct quorum *quorum, const struct inquiry *inquiry);
void quorum_prefetch_run(struct quorum *quorum);
/* Prefetches the keys for the first few of these encoded questions.  Returns the number of bytes
 * that remain after those questions. */
size_t quorum_prefetch_questions(struct quorum *quorum, struct slice questions);
