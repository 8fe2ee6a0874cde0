/*
 * verify.h — replicas that have come to differ are found, and mended.
 *
 * Bad memory, or a mistake in this program, may leave replicas of a partition with different
 * contents, though they have applied the same log.  So the leader of each partition compares them
 * in the background, all the time:
 *
 *   once a second       the sums that every write keeps up to date (storage/kv/kv_digest.h), when
 *                       something was written
 *   every five seconds  what the memory really holds: every key is read; with more than 75,000 keys
 *                       led by a node it takes longer (VERIFY_RATE)
 *   at once             where a command or a snapshot has met a broken seal (spoiled.h)
 *
 * The majority decides who is wrong, and the wrong replica gets the right entries for exactly the
 * keys that differ, as of one index of the log.  A wrong leader hands over first, if it can.
 * Learners are compared and mended like voters; judge.h says when they have a say.  Where no
 * majority agrees, nothing but reads at ANY is answered (struct group, `disputed`) until one does.
 * The answers that a partition remembers (sessions.h) are compared and mended as a whole.
 *
 * Read next: verify_internal.h, repair/merkle/judge.h.
 */
#pragma once

#include "base/compiler.h"

#include <stdbool.h>
#include <stdint.h>

struct host;
struct log;
struct peer_event;
struct peers;
struct reply;
struct shard;
struct verify;
struct verify_request;

struct verify_stats {
    uint64_t rounds;    /* partitions compared */
    uint64_t keys_read; /* for anybody */
    uint64_t keys_wrong, keys_mended, handed_over;
    uint64_t keys_fetched; /* mended in this node's own replicas */
    uint32_t disputed;     /* partitions, now */
};

/* All are borrowed. */
struct verify *verify_new(struct shard *shard, struct log *log);
void verify_free(struct verify *verify); /* NULL is allowed */
/* The node is a member from now on. */
void verify_join(struct verify *verify, struct peers *peers);

/* The groups are about to be others: what is being compared is given up. */
void verify_leave_groups(struct verify *verify);

/* Once per iteration, after what was committed has been applied. */
void verify_step(struct verify *verify);
bool verify_has_work(const struct verify *verify);
/* A frame of a RAFT link: true when it was for us. */
bool verify_on_frame(struct verify *verify, const struct peer_event *event);

/* Somebody has seen that replicas of the partition differ: it is compared at once. */
void verify_suspect(struct verify *verify, uint32_t partition);

/* Whether a comparison that began at `since_ms` or later has found the same sums on a majority of
 * the voters and on `members` (bits: places in the present configuration).  If not, one begins. */
bool verify_confirm(struct verify *verify, uint32_t partition, uint32_t members, uint64_t since_ms);

/* NULL: the node is still loading, or asks to join. */
struct verify_stats verify_stats(const struct verify *verify);

/* A client, or the scrub, wants this compared now, on all nodes.  0: too many do already.  Ends
 * with verify_ask_answer or verify_ask_end. */
uint64_t verify_ask(struct verify *verify, const struct verify_request *request);
bool verify_ask_is_done(const struct verify *verify, uint64_t id);
/* For so long nobody has worked on it: what is missing has no leader that this node reaches. */
uint64_t verify_ask_unserved_ms(const struct verify *verify, uint64_t id);
/* Answers with what is known by now. */
void verify_ask_answer(struct verify *verify, uint64_t id, struct host *host, struct reply *reply);
/* Returns how many of its partitions have not been compared to the end. */
uint32_t verify_ask_end(struct verify *verify, uint64_t id);
