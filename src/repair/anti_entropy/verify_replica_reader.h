/*
 * verify_replica_reader.h — a replica's side of anti-entropy: it reports its data as of one log
 * index, and is repaired at that index.
 *
 * The leader names an index that no replica has passed: the last of its log.  Each replica applies
 * up to there and pauses (replica.halt_index), reads the requested data in slices, answers, and
 * resumes.  Usually that takes one event loop iteration, and no request has to wait.  All
 * partitions of the group pause, so in a group of several partitions only a little is read at a
 * time (verify.c).
 *
 * A replica that is to be repaired stays at the index until the correct entries have arrived, which
 * are as of the same index.  So the repair does not bypass the log: later entries find the
 * partition as the log has made it on every other replica.
 *
 * A standalone node has no other replica to agree on an index with, so it reads its current state.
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

/* The callback that receives the local replica's answer when this node is the leader that asked.
 * It may read seen->pairs, but does not own them. */
typedef void reader_answer_fn(void *owner, const struct verify_seen *seen);

struct reader {
    struct shard *shard;
    /* The links to the other nodes, or NULL while this node is standalone. */
    struct peers *peers;
    struct log *log;
    reader_answer_fn *answer;
    void *owner;
    /* The leaders' requests in progress, at most one for each partition.  The reader owns the array
     * and its elements. */
    struct reading **readings;
    uint32_t count, capacity;
    /* The number of keys that may still be read in this step. */
    uint32_t left;
    /* The total numbers of keys that were read for comparisons, and that were repaired on this
     * node. */
    uint64_t entries_read, keys_mended;
};

void reader_end_all(struct reader *reader);
void reader_deinit(struct reader *reader);
/* Starts answering a comparison request from the node `asker`, or from this node if that is 0.  It
 * replaces an earlier request for the same partition; an earlier one from this node is answered as
 * failed. */
void reader_begin(struct reader *reader, const struct verify_look *look, uint64_t asker);
/* Ends a comparison request that this node has made of its own replica, so that the replica resumes
 * applying. */
void reader_end(struct reader *reader, uint32_t group, uint64_t id);
/* Recomputes a Merkle leaf's digest, which writes normally update incrementally, from the keys that
 * the leaf now holds, so that they count as what was written. */
void reader_recompute_digest(struct reader *reader, uint32_t group, uint32_t leaf);
/* These handle the frames LOOK (a leader's comparison request) and MEND (repair data). */
void reader_on_look(struct reader *reader, const struct peer_event *event);
void reader_on_mend(struct reader *reader, uint64_t node, const struct verify_chunk *piece);
/* Lets this node's replica, paused for its own request `id`, accept repair data from the node
 * `sender`.  Returns false if it is no longer paused. */
[[nodiscard]] bool reader_expect(struct reader *reader, uint32_t group, uint64_t id,
                                 uint64_t sender);
/* Returns true if the replica is paused so that `node` can fetch the requested repair data.  It
 * then resumes after this loop iteration. */
[[nodiscard]] bool reader_let_go(struct reader *reader, uint64_t node,
                                 const struct verify_chunk *piece);
/* Reads a bounded number of keys for the pending requests.  Call it once per loop iteration, after
 * the committed entries have been applied. */
void reader_step(struct reader *reader);
bool reader_has_work(const struct reader *reader);

/* Begins a frame on the RAFT link to `node`, and returns the space for its body.  Returns NULL if
 * the frame cannot be sent now. */
char *verify_frame_begin(struct peers *peers, uint64_t node, uint8_t kind, size_t size,
                         uint64_t *out_link);
