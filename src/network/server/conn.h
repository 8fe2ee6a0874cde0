/*
 * conn.h — what a server and a connection are made of.  Internal to network.
 *
 * A connection's life:
 *
 *   open        in server->open, has a socket
 *   ended       the peer has closed its side; what it sent is still answered
 *   reset       the peer takes nothing; what it sent still runs, and the output is discarded
 *   closing     nothing more is read; closed when all is answered and sent
 *   detached    has no socket any more; waits until its last ticket is answered, then is freed
 *
 * A pass is the time between server_on_event or server_next_resumable returning a connection and
 * its conn_input_end; arguments handed out live until its end.  Passes of several connections may
 * be open, as long as only the newest one reads what the io lent us.
 *
 * Input.  `fresh` is what arrived for this pass: lent by the io until its next event, or, when that
 * is little, a copy in the arena.  `input` is what was left over before.  As a
 * rule `input` is empty and requests are parsed where they lie in `fresh`.  When the beginning of a
 * request was left over, just enough of `fresh` is copied behind it to complete that one request.
 * So while there is `fresh`, `input` holds at most one request, and it is not handed out before it
 * is whole: growing `input` never moves an argument somebody holds.
 *
 * Answers.  `output` holds what may be sent.  While a deferred answer is missing, everything that
 * follows it waits: immediate answers in `later`, deferred ones that came early in their slots.
 *
 *   ticket        head            head + 1              ...   tail - 1
 *   slots         missing         answered early, 30 B        missing
 *   later                 [0 B]                [12 B]  ...            [5 B]     each slot's `after`
 *
 * A push is appended to `output`, or to `later` while it has to stay behind a missing answer.
 *
 * Gaps (streamed_value.h) wait with the slot whose bytes surround them, then in `gaps`.  The output
 * is sent up to the first of those, then its slices, one at a time.  One is enough to block a
 * connection.
 *
 * Backpressure.  Whoever is owed CONN_SLOTS_MAX answers, or has CONN_OUTPUT_PAUSE_BYTES of them
 * unsent or expected (conn_reply_flow_control.c), is blocked: its requests wait, in the end in the
 * kernel and at the client.  But a client that sends everything before it reads would wait for
 * ever.  It is known by taking nothing at all (`sends_first`): what it sends is then received all
 * the same, and answered as long as the answers take less room than the requests that wait.  As
 * soon as it takes something the usual bounds hold.
 *
 * When all connections together hold much, these bounds shrink (server_memory.c).  Deep pipelines
 * also take turns (conn_pipeline_fairness.c), and so do long replies (conn_reply_budget.c).
 *
 * Read next: server.c (accept, events), conn.c (requests), conn_reply.c (answers).
 */
#pragma once

#include "base/arena.h"
#include "base/limits.h"
#include "base/list.h"
#include "io/io.h"
#include "network/protocol/protocol_json.h"
#include "network/protocol/protocol_resp.h"
#include "network/server/server.h"

enum {
    SERVER_LISTENERS_MAX = 81,  /* five for each address, and a Unix socket */
    SERVER_SPARES_MAX = 64,     /* output buffers kept for reuse */
    SPARE_BYTES = 16 << 10,     /* a fresh output buffer, while there are spares */
    CROWDED_BYTES = 1 << 10,    /* a fresh one when more connections answer than that */
    SPARE_BYTES_MAX = 64 << 10, /* larger ones are given back to the heap */
    SLOTS_FIRST = 16,           /* slots of a connection that defers; doubled on demand */
    /* Deep pipelines share so many requests in a turn of the loop, which take some milliseconds. */
    TURN_REQUESTS = 8192,
    /* A pass of so many requests is long.  A shorter one is never cut for the sake of others. */
    PASS_LONG = 512,
    /* A connection that is owed so many answers has a deep pipeline. */
    PIPELINE_DEEP = 64,
};

/* The place of one deferred answer. */
struct slot {
    struct buffer bytes; /* the answer, when it came before its turn */
    struct gap *gaps;    /* owned: of the answer, then of those after it */
    char *id;            /* owned: JSON id to echo */
    uint32_t id_size;
    uint32_t tag;            /* conn_info.reply_tag */
    size_t after;            /* bytes of `later` that follow this answer */
    size_t request_bytes;    /* conn_weigh */
    uint32_t reserved_bytes; /* of the connection's window (conn_reply_flow_control.c) */
    uint32_t expected_bytes; /* of the server's pool, if is_pooled */
    uint32_t charged_bytes;  /* of the server's budget (conn_reply_budget.c) */
    enum protocol protocol;  /* of the time of the request: HELLO may have come behind it */
    bool is_answered;
    bool is_silent; /* CLIENT REPLY OFF: the answer is dropped */
    bool is_pooled; /* expected_bytes counts for the server's pool too */
};

/* A malformed request is answered when its turn comes: behind the requests that are in hand. */
enum malformed : uint8_t {
    MALFORMED_NOT,
    MALFORMED_LINE,   /* the next request can be found */
    MALFORMED_STREAM, /* it cannot: answer and close */
};

/* The lists a connection can be in.  Each has links of its own in struct conn. */
enum conn_list_kind {
    CONN_LIST_LIFE,      /* server->open or server->detached */
    CONN_LIST_DIRTY,     /* server->dirty */
    CONN_LIST_RESUMABLE, /* server->resumable or server->yielded */
    CONN_LIST_CLOGGED,   /* server->clogged */
    CONN_LIST_FILLING,   /* server->filling */
    CONN_LIST_SUSPENDED, /* server->suspended */
    CONN_LIST_GROWING,   /* server->growing */
    CONN_LIST_BUDGET,    /* server->budget.line */
    CONN_LISTS,
};

struct conn_list {
    struct conn *first, *last;
};

struct conn_link {
    struct conn *previous, *next; /* NULL at the ends */
};

struct conn {
    struct conn_info info; /* first: see conn_info */
    struct server *server;
    struct io_socket *socket; /* NULL: detached */
    struct conn_link links[CONN_LISTS];
    struct conn *next_in_bucket; /* in server->buckets */

    /* These flags are bits, so that a connection stays within a size class of the allocator. */
    bool is_json : 1;
    bool is_in_pass : 1;
    bool may_have_more : 1; /* the last conn_next_request found one */
    bool is_borrowing : 1;  /* what this pass reads is lent by the io */
    bool is_dirty : 1;      /* in server->dirty */
    bool is_resumable : 1;  /* in server->resumable */
    bool is_blocked : 1;    /* not read until it has drained or the hold ends */
    bool is_paused : 1;     /* the io receives nothing for it */
    bool is_suspended : 1;  /* in server->suspended */
    bool is_ended : 1, is_closing : 1;
    bool is_operator : 1;      /* it has run an admin command from the reserve */
    bool is_dropped : 1;       /* conn_drop */
    bool is_send_blocked : 1;  /* IO_EVENT_SEND_READY will come */
    bool is_clogged : 1;       /* in server->clogged */
    bool is_shut_down : 1;     /* conn_may_close; active_ms then says since when */
    bool sends_first : 1;      /* takes no answers: it may be sending everything before it reads */
    bool awaits_turn : 1;      /* in server->growing, and not received for */
    bool awaits_budget : 1;    /* in server->budget.line */
    uint8_t silent_ticks;      /* of a clogged one: housekeepings since it took something */
    uint32_t counted_rounding; /* its part of the server's */
    const char *overrun_of;    /* the limit for which it was; NULL: for none */

    /* input */
    struct slice fresh;         /* not yet parsed bytes of this pass; not owned */
    const char *fresh_uncopied; /* the first byte of `fresh` that was not copied to `input` */
    struct buffer input;        /* owned */
    struct spool *spool;        /* a share: it has the memory of `input` for this pass; or NULL */
    size_t input_at;            /* bytes of `input` parsed in this pass */
    size_t input_copied;        /* of the last bytes of `input`: came from `fresh` */
    uint32_t in_hand;           /* requests handed out and not yet answered or deferred */
    enum malformed malformed;   /* what the parser's error text is about */
    bool has_yielded;           /* It is in server->yielded, and so is not resumable. */
    uint16_t yields_for;        /* Nothing is taken until so many more answers have come. */
    struct slice malformed_id;  /* JSON id to echo; lies in the arena */
    union {
        struct resp_parser resp;
        struct json_parser json;
    };

    /* answers */
    struct buffer output;
    size_t output_sent; /* bytes at the front of `output` that are gone */
    struct buffer later;
    size_t later_at;                 /* bytes at the front of `later` that are gone */
    struct slot *slots;              /* owned; a ring */
    uint64_t slots_head, slots_tail; /* tickets: the oldest missing, and the next to be given */
    uint32_t slots_capacity;         /* 0 or a power of two */
    /* With `hangs_up`, the next flush sends so much of `output`, and closes the connection. */
    uint32_t last_output;
    size_t owed_bytes;      /* the size of their requests */
    uint64_t rest_until_ms; /* conn_rest; 0: it does not */
    uint64_t answers_first; /* nothing is taken while one with a lower ticket is owed */
    uint64_t dropped_from;  /* conn_drops: the ticket of the first dropped request */
    uint64_t pushed_behind; /* a push waits in `later` for the tickets below this */
    size_t early_bytes;     /* in the slots' own buffers */
    size_t early_capacity;  /* of those buffers */
    size_t pushed_bytes;    /* pushed since it became clogged */
    uint64_t soft_since_ms; /* when it went over its soft limit; 0: it is not over */
    size_t output_room; /* unsent output at which no further request runs; stays during a pass */

    struct conn_receipts
        *receipts;        /* owned (reply_delivery_tracking.c); NULL: none was asked for yet */
    uint64_t doubts_seen; /* the server's `doubts` when it opened, or last asked for one */
    /* That look has first found an answer below these tickets missing (server_look_at_claims). */
    uint64_t owed_tickets, owed_look;

    /* the window (conn_reply_flow_control.c) */
    size_t reserved_bytes;               /* by the slots */
    uint32_t recent_bytes, recent_count; /* of its latest replies that had a reservation */
    uint32_t probe_depth;                /* with more requests under way, the next one is a probe */
    uint32_t skips_left;                 /* conn_skips_reserve */
    /* This counts the tickets up to its latest probe. */
    uint64_t probe_tickets;

    /* gaps */
    uint32_t gaps_count; /* with those of the slots */
    bool is_filling;     /* in server->filling */
    bool is_slice_last;
    /* These two belong to other parts, and fill the padding here. */
    bool hangs_up;
    /* Its last input has ended where a buffer does, so it is probably not waiting for answers. */
    bool is_streaming;
    uint64_t gaps_bytes;
    uint64_t pushed_gaps_bytes;   /* of those */
    struct gap *gaps, *gaps_last; /* owned: those in `output` */
    struct buffer slice;          /* of the first */
    size_t slice_sent;

    /* memory */
    size_t counted_input, counted_output, counted_waiting; /* its part of server->stats */
    size_t counted_blocked, counted_share;
    size_t counted_gaps, counted_requests; /* its part of the server's fields of these names */
    uint64_t moved_bytes, moved_ms; /* its traffic when it was last seen to move, and the time */

    /* on_activity has been told so much in all. */
    struct conn_activity reported;
};

static_assert(offsetof(struct conn, info) == 0, "conn_info casts the pointer");

/* Where a request begins, should it be given back. */
struct taken {
    const struct conn *conn;
    const char *begin;
};

/* The replies that all connections together have begun of late (conn_reply_budget.c). */
struct reply_budget {
    /* The size of all output buffers when this turn began. */
    uint64_t output_before_bytes;
    /* The expected size of the replies that were deferred in this turn. */
    uint64_t reserved_bytes;
    /* The expected size of all deferred replies, and the part of it that counts as stuck. */
    uint64_t awaited_bytes, excused_bytes;
    /* The real size of the replies that have arrived since the last tick. */
    uint64_t arrived_bytes;
    /* The expected size of the replies that connections from the line have deferred since then. */
    uint64_t moved_bytes;
    /* The connections that wait for the budget, in order of arrival. */
    struct conn_list line;
    /* The connection that has left the line last in this turn.  It may be freed already. */
    const struct conn *served;
};

struct server {
    struct io *io;
    struct server_options options;
    struct parse_limits limits; /* of who is authenticated */
    struct server_stats stats;
    /* See server_take_given_up.  The time is that of io_clock_ns, and may lie before its zero. */
    bool has_given_up;
    int64_t given_up_sent_ms;
    uint64_t now_ms;
    uint64_t next_id;
    bool has_resting; /* a connection may be */
    uint16_t first_port;
    bool is_held, is_stopping;
    /* All connections together are owed so many answers, and so many have a blocking command. */
    uint64_t owed, waiters;
    struct io_socket *listeners[SERVER_LISTENERS_MAX];
    uint32_t listeners_count;
    uint16_t ports[PORT_KINDS]; /* 0: it has no such listener */

    struct conn_list open; /* in order of id */
    struct conn_list detached;
    struct conn *reserve[CLIENTS_RESERVED]; /* those of `open` beyond clients_max, oldest first */
    uint32_t reserve_count;
    struct conn_list dirty;     /* have something to send, or may have to be closed */
    struct conn_list resumable; /* have input that was held back and may be parsed now */
    struct conn_list clogged;   /* so much output waits that they may be blocked for it */
    struct conn_list filling;   /* want the next slice of a gap */
    struct conn_list suspended; /* conn_suspend */
    struct list receipts;       /* of the connections that await some (reply_delivery_tracking.c) */
    uint64_t gaps_count;        /* of all connections */
    uint64_t pooled_bytes;      /* of all slots */
    struct conn *ticked;        /* where server_tick goes on; NULL: at the first */
    uint64_t ticks;             /* its calls so far */
    struct buffer_peaks peaks;  /* of its current round */
    struct conn **buckets;      /* hash table of the open connections by address */
    uint32_t buckets_count;     /* a power of two */

    /* receipts_doubt was called so often, and its last call holds until that time. */
    uint64_t doubts, doubted_until_ms;

    /* conn_pipeline_fairness.c */
    struct conn_list yielded; /* These have had their share of this turn. */
    uint32_t pass_share;      /* One pass may take so many requests in this turn. */
    uint32_t pass_taken;      /* The newest pass has taken so many. */
    uint32_t long_passes;     /* So many passes of this turn have reached PASS_LONG. */
    uint32_t sharers;         /* This is the most that a recent turn has had ... */
    uint64_t shared_ms;       /* ... and this is when. */
    uint32_t deep_count;      /* So many connections are owed at least PIPELINE_DEEP answers. */

    struct reply_budget budget;

    /* server_memory.c */
    uint64_t share_bytes; /* what one connection may hold right now */
    size_t owed_room;     /* from that: conn->owed_bytes at which no further request runs ... */
    uint32_t slots_room;  /* ... and the number of slots */
    bool is_throttled;
    struct conn *grower;         /* its input may exceed the share; NULL: nobody's does */
    uint64_t grower_since_ms;    /* when its turn began */
    struct conn *passer;         /* likewise, for one short request */
    uint64_t pass_ms;            /* when the next one may begin */
    struct conn_list growing;    /* wait for such a turn */
    uint64_t counted_gaps;       /* of stats.output_buffer_bytes: not allocated for connections */
    uint64_t counted_rounding;   /* what the allocator adds to the buffers of long requests */
    uint64_t counted_requests;   /* of stats.waiting_bytes: without the extra copies */
    uint64_t counted_blocked;    /* of stats.waiting_bytes: for blocking commands */
    uint64_t counted_shares;     /* the charges by which the share shrinks */
    uint64_t most_waiting_bytes; /* of one connection, at the last tick */

    uint32_t passes;                    /* open */
    struct arena arena;                 /* of the open passes: arguments, input that was copied */
    struct taken taken[PIPELINE_BATCH]; /* the requests handed out last; a ring */
    uint32_t taken_count;

    struct reply reply;      /* the one answer being written */
    struct conn *reply_conn; /* NULL: none is being written */
    struct buffer scratch;   /* for answers nobody will read */

    struct buffer spares[SERVER_SPARES_MAX]; /* empty output buffers */
    uint32_t spares_count;
    uint32_t buffers_in_use; /* output buffers that connections have */
};

/* ── conn_list.c ─────────────────────────────────────────────────────────────────────────────── */

void conn_list_push(struct conn_list *list, enum conn_list_kind kind, struct conn *conn);
void conn_list_remove(struct conn_list *list, enum conn_list_kind kind, struct conn *conn);
/* The open connections by address, to recognise the owner of an event. */
void conn_table_add(struct server *server, struct conn *conn);
void conn_table_remove(struct server *server, struct conn *conn);
bool conn_table_has(const struct server *server, const void *owner);
void conn_table_free(struct server *server);

/* ── server_reserved_connections.c ───────────────────────────────────────────────────────────── */

/* Puts a new connection into the reserve if the server is full. */
void reserve_enter(struct conn *conn);
/* It may be in the reserve or not. */
void reserve_leave(struct conn *conn);
void reserve_tick(struct server *server);

/* ── conn.c ──────────────────────────────────────────────────────────────────────────────────── */

/* Takes an accepted socket. */
void conn_open(struct server *server, struct io_socket *socket, enum port_kind kind);
/* Frees the memory of a connection that is in no list. */
void conn_free(struct conn *conn);
/* Something arrived; true when a pass has begun. */
bool conn_receive(struct conn *conn, struct slice data);
/* Its client is gone. */
void conn_tell_waiter(const struct conn *conn);
/* Begins a pass over input that was held back. */
void conn_resume(struct conn *conn);
/* Stops reading until server_next_resumable. */
void conn_block(struct conn *conn);
/* Puts a blocked connection among the resumable ones if it has drained. */
void conn_unblock(struct conn *conn);
/* Lets the io receive for it, or not, as its state says. */
void conn_steer(struct conn *conn);
/* Closes a connection for which more is held than `limit` allows, and says so in the log. */
void conn_overrun(struct conn *conn, const char *limit);
/* False when it was closed, as more waits for it than client-output-buffer-limit allows. */
bool conn_check_output(struct conn *conn);
/* The hard limit of its class of client-output-buffer-limit; 0: none. */
uint64_t conn_output_limit(const struct conn *conn);
/* Received and not yet parsed, outside a pass. */
static inline size_t conn_input_bytes(const struct conn *conn)
{
    return conn->input.size - conn->input_at;
}

/* ── conn_pipeline_fairness.c ────────────────────────────────────────────────────────────────── */

/* No further request of the connection is handed out in this turn of the loop. */
void conn_yield_turn(struct conn *conn);
/* Sets the share for the next turn, and lets the connections that have yielded go on. */
void server_turn_end(struct server *server);

/* ── conn_reply_budget.c ─────────────────────────────────────────────────────────────────────── */

/* These count a deferred reply that has a reservation, from when it is made until it arrives.
 * `bytes` is first its expected size, and then its real one. */
void budget_take(const struct conn *conn, struct slot *slot, uint32_t bytes);
void budget_return(struct server *server, const struct slot *slot, uint32_t bytes);
void budget_tick(struct server *server);
/* Takes the connection out of the line for the budget, if it is in it. */
void budget_line_leave(struct conn *conn);
/* Returns true if a connection waits for the budget, and some of it is left. */
bool budget_line_may_move(const struct server *server);
/* Makes the next connection of the line resumable, unless another one is or the budget is spent. */
void budget_line_move(struct server *server);
void budget_turn_end(struct server *server);

/* ── conn_close.c ────────────────────────────────────────────────────────────────────────────── */

/* Nothing more arrives: what the peer has sent is still answered. */
void conn_end(struct conn *conn);
/* Sending or receiving has failed.  True: by a reset.  False: the caller is to kill it. */
bool conn_survives(struct conn *conn, int64_t error);
/* Of one that has sent everything: whether its socket may be closed now. */
bool conn_may_close(struct conn *conn);
/* With closes_on_timeout, this looks at each reply that has ended. */
void conn_hang_up_at_timeout(struct conn *conn, const struct reply *reply);
/* A worker claims its job where it has popped it, or, as Celery and RQ do, with a transaction on
 * another connection, which may be new. */
bool conn_may_await_claim(const struct conn *conn);

/* ── reply_delivery_tracking.c: for a connection that has `receipts` ─────────────────────────── */

/* The reply to the ticket is whole, and not ended yet. */
void receipts_answer(struct conn *conn, uint64_t ticket, const struct reply *reply, bool is_silent);
/* Notes where the replies end that have reached the output. */
void receipts_place(struct conn *conn);
/* False while the client's machine may yet acknowledge one of them. */
bool receipts_are_in(struct conn *conn);
/* Before its socket is closed. */
void receipts_close(struct conn *conn);
void receipts_free(struct conn *conn);

/* ── server_memory.c ─────────────────────────────────────────────────────────────────────────── */

/* Puts what the connection holds into the server's statistics, and updates the share. */
void conn_count(struct conn *conn);
/* What is charged for its deferred requests. */
size_t conn_waiting_bytes(const struct conn *conn);
/* Outside a pass, when its input has changed: it waits for a turn if that exceeds the share. */
void conn_pace(struct conn *conn);
/* It neither has a turn nor waits for one any more. */
void conn_leave_turns(struct conn *conn);
void server_share_update(struct server *server);
/* After each flush: closes connections that hold too much, and lets waiting ones go on. */
void server_memory_enforce(struct server *server);
/* With each tick: closes connections that have stalled, and passes the turn on. */
void server_memory_tick(struct server *server);

/* ── conn_reply.c ────────────────────────────────────────────────────────────────────────────── */

void conn_mark_dirty(struct conn *conn);
/* Every so often: finds out whether a clogged connection takes anything. */
void conn_listen(struct conn *conn);
/* Output not yet sent, whether it may be sent or not. */
static inline size_t conn_queued_bytes(const struct conn *conn)
{
    return conn->output.size - conn->output_sent + conn->later.size - conn->later_at +
           conn->early_bytes;
}
/* The same for backpressure: with a weight for each gap. */
static inline size_t conn_queued_weight(const struct conn *conn)
{
    return conn_queued_bytes(conn) + (size_t)conn->gaps_count * CONN_OUTPUT_PAUSE_BYTES;
}
/* Sends what it can of data[*sent, end); false when the connection broke. */
bool conn_send(struct conn *conn, const char *data, size_t end, size_t *sent);
/* Sends what can be sent; closes the connection when that is due. */
void conn_flush(struct conn *conn);
/* Frees what is only needed while answers are owed. */
void conn_reply_trim(struct conn *conn);
void conn_reply_free(struct conn *conn);
/* Frees the answers of a connection that has just been closed; those owed keep their places. */
void conn_reply_forget(struct conn *conn);

/* ── conn_reply_flow_control.c ───────────────────────────────────────────────────────────────── */

/* Ends the slot's reservation, and learns from the size of its reply, which is still open. */
void conn_window_release(struct conn *conn, const struct slot *slot, const struct reply *reply);

/* ── conn_streamed_values.c ──────────────────────────────────────────────────────────────────── */

/* The gaps of a reply, before which so many bytes stand, are the connection's now; returns them. */
struct gap *conn_gaps_adopt(struct conn *conn, struct gap *gaps, size_t before, bool is_after);
/* What surrounds them is in the output now, behind so many bytes; before_after for is_after. */
void conn_gaps_queue(struct conn *conn, struct gap *gaps, size_t before, size_t before_after);
void conn_gaps_release(struct conn *conn, struct gap **list);
/* What the gaps hold, if the client has stopped reading; else what those of pushes do. */
uint64_t conn_gaps_stalled_bytes(const struct conn *conn);
/* Sends what it can up to the end of the last gap; false when the connection broke. */
bool conn_gaps_send(struct conn *conn);
/* Releases those that stand in the output, unfilled. */
void conn_gaps_discard(struct conn *conn);
/* Its turn in server->filling has come.  It may be gone behind this. */
void conn_gap_fill(struct conn *conn);
