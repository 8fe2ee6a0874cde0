/*
 * client_queue.h — requests that wait for their answers, as bytes and in order.
 *
 * Answers come in the order of the requests, so what is unanswered is always the end of one run of
 * bytes, and sending everything again is setting an offset back:
 *
 *     wire    | answered | sent, unanswered | may be sent | must wait |
 *             0          front              sent          ready       size
 *
 * Numbers.  A write is sent as ONCE name seq ..., and a node remembers the last number of each name
 * only (clients.h).  So each unanswered write has a name of its own: the client's, and one
 * of CLIENT_LANES lanes.  The lowest free lane is taken, so that a program that waits for each
 * answer is one client to the nodes, and not 64.  While all are taken a write waits for the one
 * that is CLIENT_LANES writes before it, whose lane it has.
 *
 * Pure but for the heap.
 */
#pragma once

#include "base/buffer.h"
#include "minidb/minidb.h"

#include <stdint.h>

enum {
    CLIENT_LANES = 64,
    CLIENT_NAME_BYTES = 16, /* random, 96 bits */
};

enum client_kind {
    CLIENT_READ,     /* may be sent again, unless it has lost its place (client_place.h) */
    CLIENT_NUMBERED, /* likewise: it is carried out once */
    CLIENT_SINGLE,   /* may be sent again only when it was refused */
    CLIENT_LEVEL,    /* CONSISTENCY, by the client itself; nobody waits for the answer */
};

struct client_waiting {
    minidb_done *done;
    void *context;
    uint64_t deadline_ms;
    uint64_t block_ms;         /* see client_block.h */
    uint64_t blocked_until_ms; /* when that is over; 0: it has not begun */
    size_t size;               /* on the wire */
    size_t prefix;             /* of these, before the command's own words; 0: not numbered */
    uint32_t words;
    uint8_t kind;
    uint8_t level; /* in force when it is read */
    uint8_t lane;
    bool is_script;   /* it may fail halfway, and keep what it wrote */
    bool is_doubtful; /* it was sent, and that connection did not say what came of it */
    bool is_over;     /* its user was told: the answer, if it comes, is dropped */
};

struct client_queue {
    struct buffer wire;
    size_t front, sent, ready;     /* offsets in `wire` */
    struct client_waiting *ring;   /* owned */
    uint64_t head, tail, ready_at; /* requests; ready_at: the first that must wait */
    uint32_t capacity;             /* 0 or a power of two */
    uint32_t pending;              /* not over */
    uint8_t level;                 /* in force behind the last one */
    bool has_numbers;              /* the node knows ONCE */
    char name[CLIENT_NAME_BYTES];
    /* Numbered writes: all, those before ready_at, and those that have left. */
    uint64_t numbered, numbered_ready, numbered_answered;
    uint64_t seqs[CLIENT_LANES];
    uint8_t recent[CLIENT_LANES]; /* lane of each of the last writes, by their count */
    uint32_t lane_pending[CLIENT_LANES];
};

/* What became of a request whose user is still to be told. */
struct client_ending {
    minidb_done *done;
    void *context;
    enum minidb_outcome outcome;
};

struct client_endings {
    struct client_ending *list; /* owned */
    uint32_t count, capacity;
};

void client_queue_free(struct client_queue *queue);
void client_queue_add(struct client_queue *queue, const struct minidb_request *request,
                      uint64_t deadline_ms);

static inline bool client_queue_is_empty(const struct client_queue *queue)
{
    return queue->head == queue->tail;
}

/* The oldest unanswered request; the queue is not empty. */
static inline struct client_waiting *client_queue_first(const struct client_queue *queue)
{
    return &queue->ring[queue->head & (queue->capacity - 1)];
}

/* At least a part of the oldest one was sent over this connection. */
static inline bool client_queue_is_waiting(const struct client_queue *queue)
{
    return queue->sent > queue->front;
}

/* Nothing was sent behind the oldest one: sent again it keeps its place. */
static inline bool client_queue_is_single(const struct client_queue *queue)
{
    return queue->sent <= queue->front + client_queue_first(queue)->size;
}

/* What CONSISTENCY has to say before the oldest one goes over a new connection; NULL: nothing. */
const char *client_queue_level(const struct client_queue *queue);
/* When the next one is given up; UINT64_MAX: never. */
uint64_t client_queue_deadline_ms(const struct client_queue *queue);

/* None is given up before this time. */
void client_queue_postpone(struct client_queue *queue, uint64_t deadline_ms);

/* The answer of the oldest one came: it leaves. */
void client_queue_pop(struct client_queue *queue);
/* The oldest one, alone under way, is to be sent again. */
void client_queue_again(struct client_queue *queue);
/* The same, without its number: only for what was surely not carried out. */
void client_queue_again_plain(struct client_queue *queue);
/* The connection is gone.  What cannot be sent again is unknown. */
void client_queue_lost(struct client_queue *queue, struct client_endings *out);
/* What should have been answered by now. */
void client_queue_expire(struct client_queue *queue, uint64_t now_ms, struct client_endings *out);
/* The next connection's node knows numbers, or does not.  Only while nothing is under way. */
void client_queue_set_numbers(struct client_queue *queue, bool has_numbers,
                              struct client_endings *out);
