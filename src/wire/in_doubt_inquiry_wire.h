/*
 * in_doubt_inquiry_wire.h — encodes an inquiry, which asks a leader which forwarded writes have
 * run, and the leader's findings.
 *
 *   PEER_FRAME_INQUIRY   u64 id, u32 group, u64 term, u64 after, u8 withdraws, then for each write:
 *                        u64 id, u32 partition, u64 node, u64 boot, u64 seq
 *   the findings         for each of these writes: u64 id, u8 may_have_run
 *
 * The findings travel as an answer of the kind FORWARD_ANSWER_FINDINGS (forward_wire.h), so they
 * keep their order with the answers to requests.  An answer without findings means "ask again", and
 * its version is the `after` to ask with.
 *
 * The functions are pure, and the readers accept untrusted bytes.  Read next:
 * request/remote/in_doubt_inquiry.c.
 */
#pragma once

#include "answer/answers.h"

struct inquiry_head {
    uint64_t id;
    /* The receiver answers only while it leads this Raft group in the term `term`. */
    uint32_t group;
    uint64_t term;
    /* The receiver has to apply its log up to this index before it answers.  If this is 0, the
     * receiver chooses the index. */
    uint64_t after;
    /* True if the leader has to refuse the inquiring node's forwarded requests that are still
     * queued there. */
    bool withdraws;
};

struct inquired_write {
    /* The request id of the latest attempt to forward the write. */
    uint64_t id;
    /* The partition whose deduplication records (sessions.h) would show that the write has run. */
    uint32_t partition;
    struct request_origin origin;
};

struct finding {
    uint64_t id;
    bool may_have_run;
};

void inquiry_wire_head_append(struct buffer *to, const struct inquiry_head *head);
void inquiry_wire_write_append(struct buffer *to, const struct inquired_write *write);
void inquiry_wire_finding_append(struct buffer *to, struct finding finding);

/* Each of these decodes one item and advances *left past it.  It returns false if the input is
 * malformed. */
[[nodiscard]] bool inquiry_wire_head_read(struct slice *left, struct inquiry_head *out);
[[nodiscard]] bool inquiry_wire_write_read(struct slice *left, struct inquired_write *out);
[[nodiscard]] bool inquiry_wire_finding_read(struct slice *left, struct finding *out);
