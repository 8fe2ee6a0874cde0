/*
 * quorum_internal.h — what a read by quorum is made of.  Internal to quorum*.c.
 *
 *   quorum.c         keeping reads, asking, hearing, and when to give up
 *   quorum_settle.c  whether a read can be answered, and by whom
 *   quorum_voter.c   what this node says when others ask
 *   quorum_fetch.c   memory, ahead of both
 *
 * Reads of one group that come in one turn share an inquiry: one question to each voter.
 *
 *   OPEN     takes reads in, until the turn ends
 *   ASKED    under way; what is not heard is asked again
 *   RESTING  the answers did not do, or no voters are known yet: it is asked anew in a moment
 */
#pragma once

#include "base/handles.h"
#include "cluster/raft/watermark.h"
#include "command/command.h"
#include "meta/members.h"
#include "request/exec/read/quorum.h"
#include "request/exec/read/quorum_value.h"

struct level_read {
    struct level_read *next;
    struct asker asker;
    const struct command *command;
    uint32_t partition; /* of its first key */
    uint32_t at;        /* its place in the inquiry when that was asked */
    size_t reply_at;    /* in inquiry->replies ... */
    size_t reply_size;  /* ... 0: none */
    uint64_t reply_shown;
    bool has_run; /* here, and was counted */
    size_t call_size;
    char call[]; /* forward_wire_call_write */
};

/* What a member has said. */
struct level_voter {
    bool has_answered;
    bool holds; /* its replies mean something */
    uint64_t applied;
};

enum inquiry_state { INQUIRY_OPEN, INQUIRY_ASKED, INQUIRY_RESTING };

struct inquiry {
    struct inquiry *next;      /* of its group, in order */
    struct inquiry *next_open; /* in quorum->open */
    uint64_t id;               /* of the latest time that it was asked; its slot in the low bits */
    uint64_t asking;           /* quorum->askings at that time */
    struct raft_log_end config_end; /* of the log in which `config` is in force */
    uint32_t slot;
    uint32_t group;     /* its number; of a part of KEYS and the like: the partition */
    uint32_t partition; /* of the read that was looked at last: for people, and for the repair */
    bool is_all;
    bool has_config;  /* what it has heard of, and goes by */
    bool is_withheld; /* the reply: the leader is to give it */
    bool is_doubted;  /* replicas contradicted each other */
    bool is_patient;  /* young enough to ask again what an answer has left open */
    uint8_t tries;
    enum inquiry_state state;
    uint64_t began_ms;
    uint64_t asked_ms; /* RESTING: when it is to be asked again */
    struct read_moment moment;
    uint64_t outvoted; /* is_doubted: the node that a majority contradicts; 0: not known */
    uint64_t provider; /* whose reply is the answer; 0: our own replica's */

    struct level_read *first, *last; /* owned */
    uint32_t count, count_asked;
    size_t bytes;

    struct raft_config config;
    struct raft_log_end ends[RAFT_PEERS_MAX]; /* of config.members[i], as the next */
    struct level_voter voters[RAFT_PEERS_MAX];
    struct quorum_said *said; /* owned: [read->at * members + i] */
    struct buffer replies;    /* of the provider */
};

/* Inquiries of a partition at one level. */
struct asked_group {
    struct inquiry *first, *last;
    /* The newest state that an answer came from, and quorum->askings then: what is asked later has
     * a watermark behind it. */
    uint64_t answered_index, answered_asking;
    bool is_touched; /* in quorum->touched: something may be answered */
};

struct level_peer {
    uint64_t node, link;
    uint64_t incarnation;
    struct buffer out;
};

struct quorum {
    struct quorum_ground ground;
    struct asked_group *groups; /* owned: two of each group_row, QUORUM and ALL */
    uint32_t partitions;
    uint32_t *touched; /* owned: places in `groups` */
    uint32_t touched_count;

    struct handles slots;     /* inquiries, which it owns */
    struct inquiry *open;     /* to be asked; in no order */
    struct level_read *aside; /* owned: reads at ALL, only while the groups change */
    bool is_waiting;          /* for something to be applied */
    uint64_t askings, passes;
    size_t bytes;

    struct level_peer peers[MEMBERS_MAX];
    uint32_t peers_count;
    uint64_t peers_ms; /* when they were looked up */
    bool may_count;
    uint64_t look_ms; /* all inquiries are to be looked at then */

    struct command_args args;                 /* scratch */
    struct buffer captured;                   /* scratch: a reply */
    struct buffer answers;                    /* scratch: to the questions of another node */
    struct kv_wanted wanted[KV_PREFETCH_MAX]; /* scratch: keys that are to be fetched */
    uint32_t wanted_count;
    struct quorum_stats stats;
    uint64_t logged_ms;
    uint64_t *doubted; /* owned, by partition: node + 1; 0: none */
    uint32_t doubts;

    struct cold_frame {
        uint64_t link;
        uint32_t ticket;
        struct buffer body; /* owned */
    } cold[COLD_READS_MAX];
    uint32_t cold_count;
};

static inline struct asked_group *asked_group_of(struct quorum *quorum, uint32_t number,
                                                 bool is_all)
{
    return &quorum->groups[2 * group_row(number, quorum->partitions) + is_all];
}

/* ── quorum.c ────────────────────────────────────────────────────────────────────────────────── */

/* Looks up who is linked, at most once a millisecond. */
void quorum_peers_refresh(struct quorum *quorum);
const struct level_peer *quorum_peer(const struct quorum *quorum, uint64_t node);
/* Our replica of the partition is whole, and may answer. */
bool quorum_holds_here(const struct quorum *quorum, const struct replica *replica);
bool quorum_leader_is_there(const struct quorum *quorum, const struct replica *replica);
/* Where this log ends, for a question. */
struct raft_log_end quorum_own_end(const struct quorum *quorum, const struct replica *replica);
/* The member with this place has yet to answer, with a word that counts.  Learners only at ALL. */
bool inquiry_awaits(const struct quorum *quorum, const struct inquiry *inquiry, uint32_t member);
/* What the inquiry has heard is void: it is asked anew in a moment. */
void inquiry_rest(struct quorum *quorum, struct inquiry *inquiry, uint32_t for_ms);
/* The node with this place in a configuration; -1: none. */
static inline int inquiry_find(const struct inquiry *inquiry, uint64_t node)
{
    return raft_config_find(&inquiry->config, node);
}
static inline struct quorum_said *inquiry_said(const struct inquiry *inquiry,
                                               const struct level_read *read, uint32_t member)
{
    return &inquiry->said[(size_t)read->at * inquiry->config.members_count + member];
}
/* The reads that are left go to the leader, in order; they fail if that is doubted. */
void inquiry_to_leader(struct quorum *quorum, struct inquiry *inquiry);
void group_to_leader(struct quorum *quorum, struct asked_group *group);
/* The read has been answered, and is out of its list. */
void read_free(struct quorum *quorum, struct inquiry *inquiry, struct level_read *read);
/* It has no reads any more, and is out of its group. */
void inquiry_free(struct quorum *quorum, struct inquiry *inquiry);

/* ── quorum_settle.c ─────────────────────────────────────────────────────────────────────────── */

/* Answers what can be answered of a group by now. */
void group_settle(struct quorum *quorum, struct asked_group *group);
/* Replicas have contradicted each other, and the leader may be the wrong one. */
bool inquiry_doubts_leader(const struct quorum *quorum, const struct inquiry *inquiry);
/* Why an inquiry is not answered, for its asker. */
void inquiry_reason(const struct quorum *quorum, const struct inquiry *inquiry, char *text,
                    size_t size);

/* ── quorum_voter.c ──────────────────────────────────────────────────────────────────────────── */

/* Our replica gives no reply to this read: the leader is to, or to refuse it. */
bool quorum_withholds(const struct quorum *quorum, uint32_t group, const struct command *command,
                      const struct forward_wire_call *call, uint64_t now_ms);
/* Answers the questions in a frame; false: malformed. */
MUST_USE bool quorum_answer(struct quorum *quorum, uint64_t link, struct slice body);

/* ── quorum_cold.c ───────────────────────────────────────────────────────────────────────────── */

/* Needs shard->tier.  True: quorum_answer_cold is going to answer this frame of questions. */
bool quorum_keeps_cold(struct quorum *quorum, uint64_t link, struct slice body);
void quorum_answer_cold(struct quorum *quorum);

/* ── quorum_fetch.c ──────────────────────────────────────────────────────────────────────────── */

/* Its reads are about to run here.  quorum_fetch_run has to follow in the same turn. */
void quorum_fetch_inquiry(struct quorum *quorum, const struct inquiry *inquiry);
void quorum_fetch_run(struct quorum *quorum);
/* Fetches for the first of these questions; returns how many bytes follow those. */
size_t quorum_fetch_questions(struct quorum *quorum, struct slice questions);
