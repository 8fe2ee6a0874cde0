/*
 * quorum_read_wire.h — encodes the questions to a partition's replicas for a read at QUORUM or ALL,
 * and their answers.
 *
 *   PEER_FRAME_LEVEL_ASK: u64 clock in ms and u64 seed, with which every replica runs the reads;
 *   one question after another
 *     varint id, varint group, u32 digest of the Raft configuration that the asking node uses,
 *     u8 flags (1: send the replies themselves),
 *     varint count, and as many calls (forward_wire.h)
 *
 *   PEER_FRAME_LEVEL_TELL: one answer after another
 *     varint id, u8 flags (quorum_response_flag), varint term and index of the log's last entry,
 *     varint commit index, varint applied index,
 *     [u16 size, the replica's configuration (confchange.h), if it differs]
 *     varint count, and as many values: varint version, u64 digest, u8 flags (quorum_value_flag),
 *     [varint version to show with it, varint size, reply in RESP3]
 *
 * The functions are pure, and the readers accept untrusted bytes.  Read next: quorum.h.
 */
#pragma once

#include "base/varint.h"
#include "cluster/raft/confchange.h"
#include "wire/forward_wire.h"

enum quorum_response_flag {
    /* The replica counts towards the quorum: its log has every entry that it ever acknowledged. */
    QUORUM_RESPONSE_COUNTS = 1 << 0,
    /* The replica holds the partition's data, so its results for the reads are meaningful. */
    QUORUM_RESPONSE_HOLDS = 1 << 1,
    /* The replica's Raft configuration follows in the message. */
    QUORUM_RESPONSE_CONFIG = 1 << 2,
    QUORUM_RESPONSE_FLAGS = 7,
};

enum quorum_value_flag {
    /* No entry that the replica has not applied yet affects the keys of the read. */
    QUORUM_VALUE_SETTLED = 1 << 0,
    /* The read's full reply follows in the message. */
    QUORUM_VALUE_REPLY = 1 << 1,
    /* The read's reply is left out, because it is too large for this message or the partition's
     * replicas disagree. */
    QUORUM_VALUE_WITHHELD = 1 << 2,
    QUORUM_VALUE_FLAGS = 7,
};

struct gap;

/* One replica's result for one read at level QUORUM or ALL. */
struct quorum_value {
    /* The key's version, or a digest of all versions if the read has several keys.  0 means that
     * there is no version. */
    uint64_t version;
    /* A hash of the read's reply.  0 means that replicas may legitimately give different
     * replies. */
    uint64_t digest;
    uint8_t flags;
    /* The key version to show beside the reply in the JSON protocol, or 0 for none. */
    uint64_t shown;
    struct slice reply;
    /* The streamed values that placeholders in `reply` stand for.  They are local, and are never
     * sent. */
    struct gap *gaps;
};

struct quorum_question {
    uint64_t id;
    uint32_t group;
    uint32_t config_digest;
    bool wants_replies;
    /* The number of encoded read commands that follow this header, for the replica to run. */
    uint32_t count;
};

struct quorum_response {
    uint64_t id;
    uint8_t flags;
    uint64_t term, index, commit, applied;
    /* The replica's Raft configuration, valid only if QUORUM_RESPONSE_CONFIG is set. */
    struct raft_config config;
    /* The number of encoded values (struct quorum_value) that follow. */
    uint32_t count;
};

enum {
    QUORUM_ASK_HEAD_BYTES = 16,
    QUORUM_QUESTION_BYTES_MAX = 3 * VARINT_BYTES_MAX + 4 + 1,
    QUORUM_RESPONSE_BYTES_MAX = 6 * VARINT_BYTES_MAX + 1 + 2 + RAFT_CONFIG_BYTES_MAX,
    /* The maximum encoded size of one replica's result for one read (struct quorum_value), not
     * counting its reply. */
    QUORUM_VALUE_BYTES_MAX = 3 * VARINT_BYTES_MAX + 8 + 1,
};

/* Returns a hash of a Raft configuration, by which nodes detect that theirs differ. */
uint32_t quorum_config_digest(const struct raft_config *config);

/* Each of these encodes one item, of at most its QUORUM_..._BYTES_MAX, and returns the number of
 * bytes written. */
size_t quorum_question_write(const struct quorum_question *question, char *to);
size_t quorum_response_write(const struct quorum_response *word, char *to);
size_t quorum_value_write(const struct quorum_value *value, char *to);

/* Each of these decodes one item and advances *left past it.  It returns false if the input is
 * malformed, and *left and *out are then undefined. */
[[nodiscard]] bool quorum_question_read(struct slice *left, struct quorum_question *out);
[[nodiscard]] bool quorum_response_read(struct slice *left, struct quorum_response *out);
[[nodiscard]] bool quorum_value_read(struct slice *left, struct quorum_value *out);
