/*
 * join_wire.h — the frames of a join (joiner.h), as bytes.  Pure.
 *
 *   ASK       u8 format (1), u32 partitions, u16 size and the password, a MEMBER_ADD (members.h)
 *   WELCOME   u8 format (1), 16 bytes cluster id, u64 hash seed, u32 partitions, the list of
 *             members with the users (user_list.h)
 *   REDIRECT  u16 cluster port, the host
 *   LATER, REFUSED, TAKEN   why, for people
 *
 * ASK and WELCOME have format 2 if they name families.  Then a u16 size and the text of the rules
 * follow the partitions.
 */
#pragma once

#include "base/compiler.h"
#include "base/families.h"
#include "meta/members.h"

enum { /* kinds 30-39: JOIN channel */
       PEER_FRAME_JOIN_ASK = 30,
       PEER_FRAME_JOIN_WELCOME,
       PEER_FRAME_JOIN_REDIRECT,
       PEER_FRAME_JOIN_LATER,
       PEER_FRAME_JOIN_REFUSED,
       PEER_FRAME_JOIN_TAKEN,
};

enum { JOIN_REASON_BYTES = 384 };

/* What a newcomer says. */
struct join_question {
    struct member member;
    uint32_t partitions;   /* its operator asks for; 0: as the cluster has them */
    struct slice together; /* borrowed: the option; empty: as the cluster has it */
    struct slice password; /* borrowed */
};

/* What a newcomer learns. */
struct join_welcome {
    uint8_t cluster_id[16];
    uint64_t hash_seed;
    uint32_t partitions;
    struct families families;
    uint8_t cluster_version; /* not among its bytes: the link has said it */
    struct slice users;      /* borrowed */
    struct members members;  /* with the newcomer in it */
};

/* Decoding takes untrusted bytes. */
void join_ask_encode(const struct join_question *question, struct buffer *out);
MUST_USE bool join_ask_decode(struct slice body, struct join_question *out_question);
void join_welcome_encode(const struct join_welcome *welcome, struct buffer *out);
MUST_USE bool join_welcome_decode(struct slice body, struct join_welcome *out_welcome);
