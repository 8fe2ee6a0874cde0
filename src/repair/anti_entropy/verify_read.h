/*
 * verify_read.h — a replica says what it holds as of one index of the log, and is mended there.
 *
 * A leader names an index that no replica has passed: the last of its log.  Each replica applies up
 * to there and halts (replica.halt_index), reads what it was asked for in slices, answers, and goes
 * on.  Usually that is within one iteration of the loop, and nobody waits.  All partitions of the
 * group halt, so of a wide group little is read at a time (verify.c).
 *
 * A replica that is to be mended stays at the index until the right entries have come, which are as
 * of the same index.  So nothing is written around the log: what follows finds the partition as the
 * log has made it everywhere else.
 *
 * A lone node has nobody to be at one with: it reads what there is.
 *
 * Read next: verify_wire.h, storage/kv/kv_digest.h.
 */
#pragma once

#include "base/buffer.h"
#include "repair/anti_entropy/verify_wire.h"

struct log;
struct peer_event;
struct peers;
struct reading;
struct shard;

/* What this node's own leader asked for goes here; `pairs` are the callee's to read. */
typedef void reader_answer_fn(void *owner, const struct verify_seen *seen);

struct reader {
    struct shard *shard; /* borrowed, as the next two */
    struct peers *peers; /* NULL: a lone node, so far */
    struct log *log;
    reader_answer_fn *answer;
    void *owner;
    struct reading **readings; /* owned, and each of them; one a group at most */
    uint32_t count, capacity;
    uint32_t left;                      /* entries to be read in this step */
    uint64_t entries_read, keys_mended; /* statistics */
};

void reader_end_all(struct reader *reader);
void reader_deinit(struct reader *reader);
/* asker: the node that wants to know; 0: this one.  One of the same group makes way; if that
 * was this node's own, it fails. */
void reader_begin(struct reader *reader, const struct verify_look *look, uint64_t asker);
/* Ends what this node has asked of itself: the replica goes on. */
void reader_end(struct reader *reader, uint32_t group, uint64_t id);
/* What this node holds in a leaf is what it has written from here on. */
void reader_settle(struct reader *reader, uint32_t group, uint32_t leaf);
/* Frames LOOK and MEND. */
void reader_on_look(struct reader *reader, const struct peer_event *event);
void reader_on_mend(struct reader *reader, uint64_t node, const struct verify_piece *piece);
/* This node halts for a look of its own, and is mended by `giver`.  False: it halts no more. */
MUST_USE bool reader_expect(struct reader *reader, uint32_t group, uint64_t id, uint64_t giver);
/* True when the replica has halted for `node` to send that: it goes on after this turn. */
MUST_USE bool reader_let_go(struct reader *reader, uint64_t node, const struct verify_piece *piece);
/* A bounded piece of work, once per iteration; after what was committed has been applied. */
void reader_step(struct reader *reader);
bool reader_has_work(const struct reader *reader);

/* Sends to a member that knows the kind; false: it does not, or the link takes nothing now. */
char *verify_frame_begin(struct peers *peers, uint64_t node, uint8_t kind, size_t size,
                         uint64_t *out_link);
