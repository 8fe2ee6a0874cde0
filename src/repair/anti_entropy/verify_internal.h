/*
 * verify_internal.h — struct verify, and what the files that make it up owe each other.
 *
 *   verify.c         what is looked at, when and how fast; frames; the loop
 *   verify_round.c   a leader compares one partition: asks, descends, judges
 *   verify_mend.c    ... and has whoever is wrong mended
 *   verify_gift.c    the right entries on their way
 *   verify_read.c    what a replica does for all that
 *   verify_ask.c     clients who want to know, on any node
 */
#pragma once

#include "chaos/rate_limiter.h"
#include "cluster/raft/quorum.h"
#include "repair/anti_entropy/verify.h"
#include "repair/anti_entropy/verify_gift.h"
#include "repair/anti_entropy/verify_read.h"
#include "services/admin/verify_report.h"

enum {
    VERIFY_ROUNDS_MAX = 64, /* partitions that one leader compares at a time */
};

/* What a leader knows of a partition.  Bits are leaves: the root's children. */
struct verify_group {
    uint64_t suspects;         /* something was different there, or is said to be: looked at next */
    uint64_t unseen;           /* somebody wants to know, and they have not been read since */
    uint64_t contested;        /* of those that are disputed: another replica has something else */
    uint64_t retry_ms;         /* not before */
    uint64_t read_ms;          /* its keys are read again, not before */
    uint64_t compared_index;   /* its sums were the same there */
    uint64_t stays_until_ms;   /* of a group's first partition: no handover of it before */
    uint64_t compared_ms;      /* when the round of compared_index began */
    uint32_t compared_members; /* who answered in it (bits) */
    bool is_awaited;           /* verify_confirm wants a round */
    uint8_t next_leaf;         /* to be read; 0: all were */
    bool is_busy;              /* has a round */
    uint64_t keys_wrong, keys_mended; /* ever */
};

/* One replica of the partition, voter or learner, and what it has said. */
struct verify_member {
    uint64_t node;
    bool is_asked, has_answered;
    struct verify_seen seen;
    struct repair_key *pairs; /* owned */
    uint64_t kept;            /* of the leaf in question, when its sums were read */
    bool is_rotten;
};

/* Who gets the right entries from whom.  Members are named by their places in the round. */
struct verify_mending {
    uint32_t left;                   /* those that are still to be mended (bits) */
    uint32_t patient, giver;         /* one of the two is this node */
    uint32_t mended;                 /* how many were */
    bool is_of_answers;              /* that are remembered, and of no keys */
    struct repair_finding *findings; /* owned */
    uint32_t findings_count;
    struct buffer hashes;     /* of the patient's findings */
    struct verify_gift *gift; /* owned; NULL until this node gives, and stands at the index */
    bool is_ended;            /* only the patient's word is missing */
};

struct verify_round {
    uint64_t term;
    uint64_t began_ms, until_ms;
    struct verify_look look;
    uint64_t leaves; /* asked for at the beginning */
    uint32_t leaf;   /* the one that is looked into */
    uint32_t members_count;
    uint32_t voters; /* of the members, those that vote (bits) */
    uint32_t self;   /* this node's place */
    struct verify_member members[RAFT_PEERS_MAX];
    struct verify_mending mending;
};

struct verify_asks; /* verify_ask.c */

struct verify {
    struct shard *shard; /* borrowed, as the next two */
    struct peers *peers; /* NULL: a lone node, so far */
    struct log *log;
    struct reader reader;
    struct verify_group *groups;                    /* owned */
    struct verify_round *rounds[VERIFY_ROUNDS_MAX]; /* owned */
    uint32_t rounds_count;
    struct verify_gift *gifts[VERIFY_ROUNDS_MAX]; /* owned: what leaders want of this node */
    uint32_t gifts_count;
    struct rate_limiter limiter; /* of entries that are read without anybody asking */
    uint64_t next_ms;
    uint32_t next_group, next_read; /* to have its sums compared, and its keys read */
    uint64_t last_id;
    uint64_t seals_broken; /* when the partitions were last asked for spoiled keys */
    struct verify_stats stats;
    struct verify_finding findings[VERIFY_FINDINGS_MAX]; /* a ring, for people */
    uint64_t findings_count;                             /* ever */
    struct verify_asks *asks;                            /* owned */
    bool is_hurried; /* something is to be looked at before the next tick */
};

/* ── verify.c ────────────────────────────────────────────────────────────────────────────────── */

uint64_t verify_self(const struct verify *verify); /* this node's number; 0: a lone one */
bool verify_leads(const struct verify *verify, uint32_t group);
void verify_note(struct verify *verify, const struct verify_finding *finding);

/* ── verify_round.c ──────────────────────────────────────────────────────────────────────────── */

/* Compares these leaves of a partition that this node leads. */
void verify_round_begin(struct verify *verify, uint32_t group, uint64_t leaves);
void verify_round_answer(struct verify *verify, uint64_t node, const struct verify_seen *seen,
                         struct slice pairs);
/* False: it has ended, and is to be freed. */
bool verify_round_step(struct verify *verify, struct verify_round *round);
void verify_round_free(struct verify *verify, struct verify_round *round);
/* Asks members (bits) at the log's last index. */
void verify_round_ask(struct verify *verify, struct verify_round *round, uint32_t members);

/* ── verify_mend.c ───────────────────────────────────────────────────────────────────────────── */

/* Begins with the next of round->mending.left; false: there is none. */
bool verify_mend_next(struct verify *verify, struct verify_round *round);
/* True while it goes on. */
bool verify_mend_step(struct verify *verify, struct verify_round *round);
/* More can be sent right now. */
bool verify_mend_has_work(const struct verify_round *round);
void verify_mend_free(struct verify_mending *mending);
/* A leader wants entries or answers of this node's replica. */
void verify_mend_on_wanted(struct verify *verify, uint64_t node, const struct verify_piece *wanted);
void verify_mend_send_gifts(struct verify *verify);

/* ── verify_ask.c ────────────────────────────────────────────────────────────────────────────── */

struct verify_asks *verify_asks_new(void);
void verify_asks_free(struct verify_asks *asks);
void verify_asks_on_ask(struct verify *verify, const struct peer_event *event);
void verify_asks_on_told(struct verify *verify, const struct peer_event *event);
void verify_asks_step(struct verify *verify);
/* The node that is right where no majority is, as an operator says who still waits; 0: none. */
uint64_t verify_asks_trusted(const struct verify *verify, uint32_t partition);
/* That node waits for its own replica of the partition to be compared. */
bool verify_asks_need(const struct verify *verify, uint32_t partition, uint64_t node);
/* Somebody wants to see this partition's tree. */
bool verify_asks_want_tree(const struct verify *verify, uint32_t partition);
void verify_asks_note_tree(struct verify *verify, const struct verify_round *round);
