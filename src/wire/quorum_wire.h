/*
 * quorum_wire.h — what the replicas of a partition are asked for a read, as bytes.  Pure.
 *
 *   PEER_FRAME_LEVEL_ASK: u64 clock in ms and u64 seed, with which every replica runs the reads;
 *   one question after another
 *     varint id, varint group, u32 digest of the configuration that the asker goes by,
 *     u8 flags (1: the replies themselves, please),
 *     varint count, and as many calls (forward_wire.h)
 *
 *   PEER_FRAME_LEVEL_TELL: one answer after another
 *     varint id, u8 flags (quorum_word_flag), varint term and index of the log's last entry,
 *     varint commit index, varint applied index,
 *     [u16 size, the configuration in force here (confchange.h): when it is another one]
 *     varint count, and as many values: varint version, u64 digest, u8 flags (quorum_value_flag),
 *     [varint version to show with it, varint size, reply in RESP3]
 *
 * Readers take untrusted bytes.  Read next: quorum.h.
 */
#pragma once

#include "base/varint.h"
#include "cluster/raft/confchange.h"
#include "wire/forward_wire.h"

enum quorum_word_flag {
    QUORUM_WORD_COUNTS = 1 << 0, /* its log has all that it ever acknowledged */
    QUORUM_WORD_HOLDS = 1 << 1,  /* it has the partition: the values mean something */
    QUORUM_WORD_CONFIG = 1 << 2, /* its configuration follows */
    QUORUM_WORD_FLAGS = 7,
};

enum quorum_value_flag {
    QUORUM_VALUE_SETTLED = 1 << 0,  /* nothing on its way there concerns the keys */
    QUORUM_VALUE_REPLY = 1 << 1,    /* the reply follows */
    QUORUM_VALUE_WITHHELD = 1 << 2, /* the reply is too large for this way, or disputed */
    QUORUM_VALUE_FLAGS = 7,
};

struct gap;

/* What a replica answers to a read. */
struct quorum_value {
    uint64_t version; /* of the key; of several keys a digest of all versions; 0: there is none */
    uint64_t digest;  /* of the reply; 0: replicas may differ in it */
    uint8_t flags;
    uint64_t shown; /* beside the reply, in JSON; 0: none */
    struct slice reply;
    struct gap *gaps; /* for the marks in the reply; they do not travel */
};

struct quorum_question {
    uint64_t id;
    uint32_t group;
    uint32_t config_digest;
    bool wants_replies;
    uint32_t count; /* of calls, which follow */
};

struct quorum_word {
    uint64_t id;
    uint8_t flags;
    uint64_t term, index, commit, applied;
    struct raft_config config; /* QUORUM_WORD_CONFIG */
    uint32_t count;            /* of values, which follow */
};

enum {
    QUORUM_ASK_HEAD_BYTES = 16,
    QUORUM_QUESTION_BYTES_MAX = 3 * VARINT_BYTES_MAX + 4 + 1,
    QUORUM_WORD_BYTES_MAX = 6 * VARINT_BYTES_MAX + 1 + 2 + RAFT_CONFIG_BYTES_MAX,
    QUORUM_VALUE_BYTES_MAX = 3 * VARINT_BYTES_MAX + 8 + 1, /* and the reply */
};

/* Tells configurations from each other. */
uint32_t quorum_config_digest(const struct raft_config *config);

/* Each writes at most so many bytes, and returns how many. */
size_t quorum_question_write(const struct quorum_question *question, char *to);
size_t quorum_word_write(const struct quorum_word *word, char *to);
size_t quorum_value_write(const struct quorum_value *value, char *to);

/* Each moves *left behind what it read.  False: malformed; *left and *out are undefined. */
MUST_USE bool quorum_question_read(struct slice *left, struct quorum_question *out);
MUST_USE bool quorum_word_read(struct slice *left, struct quorum_word *out);
MUST_USE bool quorum_value_read(struct slice *left, struct quorum_value *out);
