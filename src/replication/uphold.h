/*
 * uphold.h — one question for the read rounds of all groups that this node leads.
 *
 * Raft's rounds (cluster/raft/read_index.c) want to know, after they have begun, whether a majority
 * still follows.  Instead of a heartbeat for each group and peer, one frame goes to each node:
 *
 *   UPHOLD   u64 read_seq              "do you stand by me?"  Of all rounds up to this number
 *   UPHELD   u64 read_seq   u64 word   the same number, and the node's word when it answered
 *
 * A node's word is a number that changes whenever one of its replicas ceases to follow the leader
 * that it followed, or follows it in another term, or is not trusted any more.  Each answer to a
 * heartbeat is taken to go with the word that its link has brought last.
 *
 * Why that is safe: a link delivers in order, and a node says its word behind everything that its
 * replicas have said before.  So the word that an answer is taken to go with is never later than
 * the one under which it was given.  If the node says the same word again, nothing has changed
 * between the two, and the replica followed this leader when the question was answered.  Words
 * begin at random: no process repeats another one's.
 *
 * One question is under way at a time, unless answers are late: what is read meanwhile shares the
 * next one.  So the more is read, the less a read costs.
 *
 * Of a single group that is only read, the node is asked alone whose answer was enough the last
 * time; the others when it is late.  Beside writes all are asked: any of them may be at its disk.
 *
 * Lost frames cost nothing but time: heartbeats confirm rounds as well.
 *
 * Read next: cluster/raft/read_index.c, consensus.h.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct consensus;
struct peer_event;
struct replica;

enum { PEER_FRAME_UPHOLD = 40, PEER_FRAME_UPHELD = 41 }; /* RAFT channel */

struct uphold {
    uint64_t word;
    uint64_t begun_seq;     /* rounds up to here have begun ... */
    uint64_t asked_seq;     /* ... and up to here were asked about */
    uint64_t late_ms;       /* the question under way is not waited for any longer; 0: none is */
    uint32_t answers_left;  /* so many until a majority of the nodes has answered it */
    uint64_t enough_link;   /* the first answer to the last question confirmed reads; 0: no */
    bool is_narrow;         /* the question under way went to that node alone, and is open */
    bool is_asked;          /* somebody waits for an answer */
    uint32_t *reading;      /* owned: slots of groups whose rounds wait */
    uint32_t reading_count; /* at most the number of replicas */
};

/* After each step of a replica: whom it follows, and whether a round has begun. */
void uphold_note(struct consensus *consensus, struct replica *replica);
/* Asks and answers; behind the replicas' messages. */
void uphold_send(struct consensus *consensus);
/* When the next question is due, whatever comes; UINT64_MAX: there is none to be asked. */
uint64_t uphold_deadline_ms(const struct consensus *consensus);
/* Frames of RAFT links that members dialed to us.  True: it was for us. */
bool uphold_on_frame(struct consensus *consensus, const struct peer_event *event);
