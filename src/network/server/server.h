/*
 * server.h — client connections: accept, receive, parse, answer in order, send.
 *
 * The server knows nothing about data.  Its user (request/front) pulls requests from it and answers
 * each exactly once, in any order; the bytes leave in request order whatever was answered first.
 *
 *   server_on_event(server, &event)            something arrived; may return a connection to read
 *   while (conn_next_request(conn, &request))  one request after another
 *       either  answer at once:   reply = conn_reply_begin(conn); ...; conn_reply_end(conn)
 *       or      answer later:     ticket = conn_defer(conn);  ...
 *                                 conn_deferred_begin(conn, ticket)
 *   conn_input_end(conn)                       keeps what is left of the input for later
 *   server_flush(server)                       once per loop iteration: sends all output
 *
 * Lifetime: a connection that ends while answers are owed lives on, detached, until the last
 * deferred ticket has been answered (into nothing), so tickets never dangle.
 *
 * From server_on_event or server_next_resumable returning a connection to its conn_input_end is a
 * pass.  A pass in which conn_may_wait may stay open while others begin, so that the requests of
 * many connections can run as one batch; all of them end before server_flush.  One answer is
 * being written at a time.
 *
 * Bounded memory: a connection whose unsent output exceeds CONN_OUTPUT_PAUSE_BYTES or that is owed
 * CONN_SLOTS_MAX answers is not read until it has drained.  One that takes no answers at all is
 * read on, as it may be sending everything before it reads, until requests and answers that wait
 * together exceed output_limit_bytes: then it is closed.  Input buffers grow with what arrived, up
 * to the request limit; idle connections hold no buffers.  server_memory.c bounds what all
 * connections hold together.
 */
#pragma once

#include "base/buffer.h"
#include "network/protocol/protocol.h"
#include "network/protocol/reply.h"

struct acl_user;
struct io;
struct rate_limiter;
struct io_event;
struct io_unix_options;
struct log;
struct server;
struct conn;
struct spool;
struct subscriber;
struct transaction;

/* What a connection has done. */
struct conn_activity {
    uint64_t requests, bytes_in, bytes_out, run_ns;
};

struct server_options {
    struct log *log; /* borrowed; NULL: none */
    uint32_t clients_max;
    uint64_t now_ms;
    bool auth_required;           /* new connections must AUTH */
    bool is_default_checked;      /* and begin with conn_login.is_checked */
    uint64_t output_limit_bytes;  /* hard: a connection over it is closed.  0: none */
    uint64_t pubsub_limit_bytes;  /* replaces that for a connection with channels.  0: does not */
    uint64_t pubsub_soft_bytes;   /* such a connection is closed when it has stayed over it ... */
    uint64_t pubsub_soft_s;       /* ... for longer than this.  0 bytes: none */
    uint64_t soft_bytes, soft_s;  /* the same for all other connections */
    uint64_t memory_target_bytes; /* all connections are slowed to stay within it.  0: none */
    uint64_t buffers_limit_bytes; /* of all together: over it the largest is closed.  0: none */
    uint32_t extra_copies;        /* of a waiting request, in the log's buffer and on links */
    uint64_t idle_timeout_s;      /* 0: none */
    /* The machine's wall clock is so far ahead of the time that server_tick is given. */
    int64_t wall_error_ms;
    /* A connection of the Redis protocol is closed where it would get NOQUORUM or UNKNOWN. */
    bool closes_on_timeout;
    struct name_translator translator;
    /* Before the first request of a connection whose certificate has a name.  May be NULL. */
    void (*on_named)(void *owner, struct conn *conn, struct slice name);
    /* The reply to a request with conn_info.reply_tag is complete, even if nobody reads it. */
    void (*on_tagged_reply)(void *owner, uint32_t tag, const struct reply *reply);
    /* The connection has done this since the last call (conn_report_activity).  May be NULL. */
    void (*on_activity)(void *owner, const struct conn *conn, const struct conn_activity *activity);
    void *owner;
    /* A connection with conn_info.subscriber is closed. */
    void (*on_subscriber_gone)(struct subscriber *subscriber);
};

struct server_stats {
    uint64_t connections_total, connections_rejected, bytes_in, bytes_out, protocol_errors;
    uint64_t accept_errors; /* no descriptors, no memory */
    uint64_t output_closed; /* closed for exceeding the output limit */
    uint64_t evicted;       /* closed for being the largest when all together held too much */
    /* So many connections have had requests dropped (conn_drops). */
    uint64_t input_dropped;
    /* So often a request that is no pop has timed out, or a worker may have abandoned it. */
    uint64_t given_up;
    /* So often receipts_doubt_ended has found a worker whose last receipt had already ended. */
    uint64_t late_doubts;
    uint32_t clients, paused;
    uint32_t watching; /* connections that WATCH keys */
    /* The most that server_tick has seen a connection hold, in its last round and in this one. */
    struct buffer_peaks {
        uint32_t input, output;
    } recent_max;
    uint64_t input_buffer_bytes, output_buffer_bytes;
    uint64_t waiting_bytes; /* charged for deferred requests, also of closed connections */
};

struct server *server_new(struct io *io, const struct server_options *options);
void server_free(struct server *server);
/* Of one argument, and of all: STRING_BYTES_MAX and REQUEST_BYTES_MAX at first, and at most. */
void server_limit_arguments(struct server *server, uint64_t bytes, uint64_t request_bytes);
/* Sets the number of databases that a JSON request may name. */
void server_limit_databases(struct server *server, uint32_t databases);
/* The ports for clients.  A connection remembers which one it came by. */
enum port_kind : uint8_t {
    PORT_PLAIN,
    PORT_TLS,
    PORT_SLOTS,
    PORT_SENTINEL,
    PORT_REPLICA,
    PORT_UNIX,
    PORT_KINDS
};
/* May be called for several addresses.  port 0: the kernel chooses, see server_port (of the first).
 * < 0: -errno. */
int server_listen(struct server *server, enum port_kind kind, const char *host, uint16_t port);
/* Listens for connections of the kind PORT_UNIX.  It fails as io_listen_unix does. */
int server_listen_unix(struct server *server, const struct io_unix_options *options);
/* Returns the plain port, or else the TLS port, or else 0. */
uint16_t server_port(const struct server *server);
uint16_t server_slot_port(const struct server *server);       /* 0: none */
struct server_options *server_options(struct server *server); /* CONFIG SET changes them in place */
const struct server_stats *server_stats(const struct server *server);
/* All that is charged to connections. */
static inline uint64_t server_charged_bytes(const struct server_stats *stats)
{
    return stats->input_buffer_bytes + stats->output_buffer_bytes + stats->waiting_bytes;
}
/* What is allocated for connections right now. */
struct server_memory {
    uint64_t buffer_bytes;  /* exact */
    uint64_t request_bytes; /* an estimate of one copy of each deferred request */
};
struct server_memory server_memory(struct server *server);

/* True when the event's owner is this server or one of its connections. */
bool server_owns(const struct server *server, const struct io_event *event);
/* Of such an event: it is about a connection whose pass is open, which has to end first. */
bool server_is_reading(const struct server *server, const struct io_event *event);
/* Handles the event; returns a connection with input to parse, or NULL. */
struct conn *server_on_event(struct server *server, const struct io_event *event);
/* A connection that was held back (server_hold, backpressure) and can be parsed again, or NULL. */
struct conn *server_next_resumable(struct server *server);
/* While held, no connection is parsed (the log is over its bound, a barrier is up).  What arrived
 * stays in bounded buffers; receiving pauses. */
void server_hold(struct server *server, bool hold);
/* Wakes the suspended connections, in the order in which they were suspended. */
void server_wake_all(struct server *server);
void server_wake_if(struct server *server, bool (*is_due)(struct conn *conn, void *context),
                    void *context);
/* While throttled, a connection may have only a few dozen deferred requests: the place where they
 * wait is filling up, and what is left of it is for everybody. */
void server_throttle(struct server *server, bool is_on);
/* Sends output of all connections that have any; closes those that asked to be closed. */
void server_flush(struct server *server);
/* For a command that runs long, wherever it was called: lets connections that wait for no answer
 * have a pass by `read`, and sends their output.  What is open or borrowed stays as it is. */
void server_serve_aside(struct server *server, void (*read)(void *owner, struct conn *conn),
                        void *owner);
/* Slow housekeeping, about ten times a second: idle timeouts, buffer trimming. */
void server_tick(struct server *server, uint64_t now_ms);
/* now_ms is going to differ by so much from what it would have been: the clock was set. */
void server_clock_stepped(struct server *server, int64_t step_ms);
/* Something to send or resume right now (do not sleep). */
bool server_has_work(const struct server *server);
/* Whether long replies (streamed_value.h) are on their way. */
bool server_has_gaps(const struct server *server);
/* Closes their connections: what fills them is about to go. */
void server_end_gaps(struct server *server);
/* Takes no new connections, and serves those that it has. */
void server_close_listeners(struct server *server);
/* Stops accepting and reading; used by a clean stop. */
void server_stop_accepting(struct server *server);
bool server_is_stopping(const struct server *server);
/* After that: closes each connection that has got all its replies.  No event tells when a client
 * has them, so call it again and again. */
void server_close_all(struct server *server);
/* Connections that have written, and may lack a reply. */
uint32_t server_unanswered_writers(const struct server *server);

/* ── requests ────────────────────────────────────────────────────────────────────────────────── */

/* The next complete request, or false.  Malformed input is answered and handled inside.  The
 * arguments are valid until conn_input_end (requests of one pass stay valid together).  Several may
 * be taken before the first is answered; they must be answered or deferred in the order taken.
 * After false it may be called again: answers can make way for more. */
bool conn_next_request(struct conn *conn, struct parsed_request *out_request);
/* True when more has arrived than was taken. */
bool conn_has_input(const struct conn *conn);
/* Returns how many arguments of an incomplete request have been parsed. */
uint32_t conn_arguments_so_far(const struct conn *conn);
/* True when nothing is left to take and what was taken stays where it is: the pass may stay open
 * while events are handled and other connections read. */
bool conn_may_wait(const struct conn *conn);
/* True when so much output waits, or is under way, that no further request should run: give back
 * what was taken. */
bool conn_is_full(const struct conn *conn);
/* Gives back the last `count` requests taken (at most PIPELINE_BATCH, none of them answered or
 * deferred).  They are handed out again when the connection has drained. */
void conn_untake(struct conn *conn, uint32_t count);
/* Parses the request in RESP that begins *at bytes behind the last one taken, and moves *at behind
 * it.  Nothing is taken.  False: there is no short and whole one. */
bool conn_peek(struct conn *conn, size_t *at, struct parsed_request *out_request);
/* Gives the only request in hand back, and still leaves a place for answers: to it and to those
 * behind it.  No request is handed out until that ticket is answered. */
uint64_t conn_defer_unread(struct conn *conn);
/* Outside a pass, before that: the next `count` requests, of so many bytes, need not run. */
void conn_skip(struct conn *conn, uint32_t count, size_t bytes);
/* No further request is handed out before all that is owed by now has been answered. */
void conn_await_answers(struct conn *conn);
/* The request that was deferred last has to queue behind those of other connections.  A deep
 * pipeline that has its share of that queue is not read for a while (conn_pipeline_fairness.c). */
void conn_share_queue(struct conn *conn);
/* No further request is handed out until the connection is woken. */
void conn_suspend(struct conn *conn);
void conn_wake(struct conn *conn);
/* How long ago the last of its input arrived, at least. */
uint32_t conn_input_waited_ms(const struct conn *conn);
/* No further request is handed out for so long (server_tick). */
void conn_rest(struct conn *conn, uint32_t ms);
/* What a request says about a connection in the reserve. */
enum reserve_claim {
    RESERVE_NONE,    /* it is an application's */
    RESERVE_NEUTRAL, /* it logs in, or looks at the node */
    RESERVE_ADMIN,
};
/* False: the request is to be answered with error_server_full, and the connection then ends. */
bool reserve_admits(struct conn *conn, enum reserve_claim claim);
extern const char error_server_full[];
/* Call after the last conn_next_request of a pass. */
void conn_input_end(struct conn *conn);

/* ── answers ─────────────────────────────────────────────────────────────────────────────────── */

/* Answers the current request now.  The reply goes straight into the output buffer when nothing is
 * owed before it, else into a slot.  The reply is valid until conn_reply_end.  `id` is the
 * request's JSON id (size 0: none). */
struct reply *conn_reply_begin(struct conn *conn, struct slice id);
void conn_reply_end(struct conn *conn);
/* Leaves a place for the answer.  The JSON id is copied.  Keeps the connection alive. */
uint64_t conn_defer(struct conn *conn, struct slice id);
/* Charges so many more bytes to the connection, until the ticket is answered.  While it has
 * CONN_OWED_BYTES_MAX of them, or its share, no further request is read. */
void conn_weigh(struct conn *conn, uint64_t ticket, size_t request_bytes);
/* Reserves room for the answer that was deferred last, which may be long: the connection is full
 * while too much is reserved.  `bytes` is the expected size as far as it is known; with `is_guess`
 * nothing is known of some part of it. */
void conn_reserve(struct conn *conn, uint64_t bytes, bool is_guess);
/* What all connections together may reserve before their windows shrink. */
uint64_t server_pool_bytes(const struct server *server);
/* Answers it. */
struct reply *conn_deferred_begin(struct conn *conn, uint64_t ticket);
void conn_deferred_end(struct conn *conn, uint64_t ticket);
/* Instead of that: what was written is taken back, and the answer is still owed. */
void conn_deferred_cancel(struct conn *conn, uint64_t ticket);
/* True when its client has closed the connection, or at least sends nothing more. */
bool conn_is_gone(const struct conn *conn);
/* True when a reply that comes after so long would reach nobody.  A client that has only ended its
 * input may still read, but is not trusted to do so for long. */
bool conn_has_left(const struct conn *conn, uint64_t waited_ms);
/* What it means that a client has closed its connection. */
enum conn_close : uint8_t {
    CONN_CLOSE_UNSEEN,
    /* What it has sent is still carried out. */
    CONN_CLOSE_ORDINARY,
    /* It has given up its unanswered requests, and may have repeated them elsewhere. */
    CONN_CLOSE_ABANDONS,
};
/* A request that has not begun, and how long it has waited. */
struct conn_wait {
    bool is_pop;
    uint64_t ms;
    uint64_t stalled_ms; /* for the end of a pause, or for a leader */
    /* It has waited for the whole `request-timeout`. */
    bool is_overdue;
};
/* Decides whether it is dropped, because its client is gone: a pop, whose job would be lost; what
 * has stalled or was abandoned, since the client may have repeated it elsewhere and gone on; and
 * everything behind a dropped request.  A client repeats no request whose reply it has switched
 * off, so that may stall until it is overdue.  The caller still answers it. */
bool conn_drops(struct conn *conn, uint64_t ticket, struct conn_wait wait);
/* The request has timed out.  If its client is gone, the rest of the pipeline is dropped after a
 * write, and after a request without a reply.  A timeout that nobody hears of is logged. */
void conn_note_timeout(struct conn *conn, uint64_t ticket, bool is_write);
/* The client is a library or has waited for a data reply, and has replies on.  Such a client does
 * not close on purpose with requests unanswered. */
bool conn_expects_replies(const struct conn *conn);
/* Asks the kernel whether the client has closed, which may be hidden behind unread input.  A close
 * that is new gets this meaning, if the client expects replies. */
void conn_judge_close(struct conn *conn, enum conn_close meaning);
/* Counts in server_stats.given_up. */
void conn_note_given_up(struct conn *conn);
/* Of the requests that were given up since the last call, this returns how many milliseconds ago
 * the oldest may have been sent, or -1 if there were none. */
int64_t server_take_given_up(struct server *server);
/* Whether any answer is owed that is not a blocking command's. */
bool server_owes_answers(const struct server *server);
/* Where a request of more than VALUE_BYTES_MAX lies that was taken in this pass.  Borrowed. */
struct spool *conn_spool(struct conn *conn);
/* True when every answer before this deferred one has been given. */
bool conn_is_next(const struct conn *conn, uint64_t ticket);
/* So many tickets were given: the next one's number. */
uint64_t conn_tickets(const struct conn *conn);
/* Returns true if CLIENT REPLY has switched off the reply to this unanswered request.  The ticket
 * of the connection's next request is conn_tickets. */
bool conn_is_silent(const struct conn *conn, uint64_t ticket);
/* True while an answer with a ticket below `tickets` is missing. */
bool conn_awaits(const struct conn *conn, uint64_t tickets);
/* The same of the tickets from `first` to below `end`, whatever earlier ones are missing. */
bool conn_awaits_between(const struct conn *conn, uint64_t first, uint64_t end);
/* The request that was answered or deferred last is a write. */
void conn_note_write(struct conn *conn);
/* Whether a write is unanswered, also of a client that has left.  A blocked one does not count. */
bool server_has_writes(const struct server *server);

/* ── pushes ──────────────────────────────────────────────────────────────────────────────────── */

/* Sends encoded bytes that answer no request, between two answers and in the order of the calls.
 * They pass answers that are missing, but for those below conn_info.pushes_behind.  A connection
 * for which that is too much is dropped. */
void conn_push(struct conn *conn, struct slice bytes);
/* The same with one gap in the bytes, which it takes. */
void conn_push_with_gap(struct conn *conn, struct slice bytes, struct gap *gap);
/* For pushes that are kept elsewhere, `size` bytes of this connection and `all` of the node.
 * False: that is too much, and it is dropped. */
bool conn_may_keep(struct conn *conn, size_t size, uint64_t all);
/* It gets no further push, and is closed by server_flush.  False: it was ending anyway. */
bool conn_drop(struct conn *conn);

/* ── a connection's state, as CLIENT LIST shows it ───────────────────────────────────────────── */

enum { CONN_SEEN = 16 };

/* What the connection knows of the partitions whose numbers have the same remainder (kept by
 * request/common/read_your_writes.h). */
struct conn_seen {
    uint64_t asked;     /* conn_tickets when one of them was last asked something ... */
    uint64_t compared;  /* ... and when its replicas were, by a read (quorum.h) */
    uint64_t alone;     /* of the first place: below this ticket nothing may be missing before
                           anything else runs */
    uint64_t pass;      /* quorum_decide.c: a read waits, and so does what follows it */
    uint64_t index;     /* of the log of `partition`: the newest it was told of */
    uint16_t partition; /* the last of them that it was told of */
    bool awaits_index;  /* no lease has confirmed the newest of the `local` reads */
    uint32_t local;     /* reads that wait for a read index (local_reads.h) */
};

enum conn_interruption {
    CONN_UNINTERRUPTED,
    CONN_GONE,
    CONN_TIMED_OUT,
    CONN_UNBLOCKED,
    CONN_CUT_OFF
};

/* A blocking command whose answer is owed (exec/block/block.h).  Meanwhile the connection is
 * read on, so that its end is noticed. */
struct conn_waiter {
    /* It only takes note.  True: the wait is going to end for this reason. */
    bool (*interrupt)(struct conn_waiter *waiter, enum conn_interruption why);
    const struct slice *keys;
    uint32_t keys_count;
    bool has_timeout;
    bool is_trying;  /* its command is under way */
    bool needs_keys; /* it ends when one of them is deleted */
};

enum conn_reply_mode : uint8_t {
    CONN_REPLY_ON,
    CONN_REPLY_OFF,
    CONN_REPLY_SKIP_NEXT,
    CONN_REPLY_SKIP
};

/* How far a client has got with data commands. */
enum conn_usage : uint8_t {
    CONN_USAGE_NONE,
    CONN_USAGE_BEGUN,
    /* It has once paused until it was sent all its answers, and has then sent more. */
    CONN_USAGE_ANSWERED,
};

/* request/remote/reroute_after_split.c */
enum conn_parking : uint8_t { CONN_PARKS_NOTHING, CONN_PARKS, CONN_UNPARKS, CONN_HANDS_OVER };

/* node/shutdown_client_redirect.h */
enum conn_moving : uint8_t {
    CONN_MOVING_OFF,
    CONN_MOVING_ASKED,
    CONN_MOVING_DUE,     /* it is to be told ahead of its next reply */
    CONN_MOVING_LISTENS, /* so a request of it waits until the end of the turn */
    CONN_MOVING_TOLD,
    CONN_MOVING_HELD, /* it was told, and its next request must not run here */
};

/* What an RDB file is to hold. */
enum rdb_filter { RDB_FILTER_ALL, RDB_FILTER_FUNCTIONS, RDB_FILTER_NOTHING };

/* What REPLCONF has said. */
struct conn_handshake {
    char version[12];
    enum rdb_filter filter;
    uint16_t port;
    bool has_port, has_eof, has_rdb_channel;
    bool has_lone_psync2; /* that capability came in a command by itself */
    bool is_rdb_only;
    bool is_replica; /* PSYNC or SYNC has followed */
};

/* Who the client is (services/acl/acl.h). */
struct conn_login {
    const struct acl_user *user; /* borrowed; NULL: default */
    bool authenticated;
    bool is_checked; /* its requests are held against its user's rules */
};

/* What the client has chosen, and an EXEC that fails takes back
 * (answer/failed_exec_client_rollback.h). */
struct conn_settings {
    enum consistency consistency : 8; /* CONSISTENCY command; DEFAULT: the node's */
    uint16_t database;                /* SELECT */
    bool no_evict, no_touch, read_only;
    struct buffer name, lib_name, lib_version; /* owned */
};

/* What its next request may have to wait for (request/front/pipeline_order.h). */
struct conn_order {
    uint64_t subscribing; /* the tickets up to its last SUBSCRIBE, which others must know of */
    uint64_t of_keys;     /* and up to its last read or write that is no PUBLISH */
    /* This counts the tickets up to its last command that subscribes or unsubscribes. */
    uint64_t of_channels;
    /* No request counts as independent while an answer below this ticket is missing. */
    uint64_t fenced;
    /* This counts the tickets up to its last read that cannot be logged; 0: all are answered. */
    uint64_t unlogged;
    /* The keys of those reads each set a bit, by their hash. */
    uint64_t unlogged_keys;
    uint64_t stopped_ms;  /* since when its next request waits; or 0 */
    uint32_t selecting;   /* open EXECs that change the connection */
    uint32_t lookups;     /* requests that wait for the code of a script */
    uint32_t publishing;  /* of `owed`: PUBLISHes that wait for other nodes */
    uint32_t cold_ticket; /* for the cold values (request/front/cold_value_wait.c) ... */
    uint8_t cold_read;    /* ... of so many of its next requests */
    uint8_t queries;      /* searches under way (request/exec/query/queries.h) */
    enum conn_parking parking;
    bool has_met_pause;   /* since stopped_ms */
    bool has_stopped_run; /* at its next request (request/front/blocking_pop_batch.c) */
    /* Its latest transaction has begun with a WATCH. */
    bool has_watched;
    /* This pass of remote_unpark has left one of its requests parked. */
    bool has_stayed_parked;
};

/* Its requests across groups (request/exec/txn/span_routing.h). */
struct conn_spanning {
    struct txn_request *last; /* borrowed; NULL: none waits */
    uint64_t apart_until_ms;  /* until then it shares no transaction with others */
    uint64_t direct_tickets;  /* what is under way below these ... */
    uint32_t direct_group;    /* ... has gone straight to this group */
    /* Its latest sampled request was for this group, plus one
     * (request/front/cross_group_request_sampler.h). */
    uint32_t sampled_group;
    /* In this pass of remote_unpark, its parked requests have gone on up to this ticket. */
    uint64_t unparked_ticket;
};

/* Its requests for independent keys (request/common/independent_keys.h). */
struct conn_independent {
    /* It goes by the patterns with this fingerprint, or by none if that is 0. */
    uint32_t fingerprint;
    /* Its last fence has come soon after the one before. */
    bool has_dense_fences;
    /* These count the tickets up to its last independent request, and up to its last fence. */
    uint64_t tickets, fence_tickets;
};

struct conn_info {
    /* The server's. */
    uint64_t id;
    enum protocol protocol; /* HELLO changes it: takes effect with the reply to HELLO itself */
    /* CLIENT REPLY sets this.  SKIP_NEXT becomes SKIP at the next request. */
    enum conn_reply_mode reply_mode;
    /* The push MOVING names an endpoint. */
    bool wants_endpoint;
    uint32_t reply_tag;     /* of the request that is answered or deferred next; 0: none */
    uint32_t owed;          /* answers that are deferred, and not given yet */
    uint64_t writing;       /* the tickets up to its last write */
    uint64_t pushes_behind; /* conn_push */
    uint64_t created_ms, active_ms;
    uint64_t commands, bytes_in, bytes_out;
    /* Its commands have run for so long, on whichever node.  The layers above add to this. */
    uint64_t run_ns;
    const char *last_command;   /* static; NULL at first */
    const char *stream_command; /* static: the name of one whose reply never ends; or NULL */
    /* The longest has 39 characters of IPv6 in brackets, a colon and five digits. */
    char address[48], local_address[48];
    int descriptor;
    enum port_kind port_kind;
    bool is_in_reserve; /* it is beyond maxclients (server_reserved_connections.c) */
    bool has_rested;    /* conn_rest is over; whoever asked for it clears this */
    bool is_reset;      /* by its client, whom no reply reaches any more */
    bool is_subscribed; /* it is never idle */
    bool has_channels;  /* it is in the class pubsub of client-output-buffer-limit */
    /* See conn_pin. */
    bool is_pinned;
    enum conn_close close;
    enum conn_usage usage;

    /* Kept for the layers above. */
    bool is_blocked, has_slept; /* now; in its last blocking command (request/exec/block/block.h) */
    enum conn_moving moving;
    struct conn_login login;
    struct conn_order order;
    struct transaction *transaction; /* owned; NULL: nothing queued, nothing watched */
    struct subscriber
        *subscriber; /* services/common/subscription_topics.h; NULL: it is told nothing */
    struct conn_waiter *waiter; /* borrowed; NULL: none */
    struct conn_seen *seen;     /* owned; CONN_SEEN of them, or NULL: nothing yet */
    struct rate_limiter *rate;  /* owned (request/front/rate_limits.h); NULL: no limit so far */
    struct conn_settings settings;
    struct conn_independent independent;
    struct conn_spanning spanning;
    struct conn_handshake handshake;
    uint64_t
        census_round; /* that its INFO waits for (control/clients/cluster_key_count.h); 0: none */
};

/* It is the first member of struct conn, since each request looks at it several times. */
static inline struct conn_info *conn_info(struct conn *conn)
{
    return (struct conn_info *)(void *)conn;
}
static inline const struct conn_info *conn_state(const struct conn *conn)
{
    return (const struct conn_info *)(const void *)conn;
}
static inline uint64_t conn_id(const struct conn *conn)
{
    return conn_state(conn)->id;
}
static inline uint32_t conn_owed(const struct conn *conn)
{
    return conn_state(conn)->owed;
}
/* Frees a closed connection unless something keeps it: a pass, an answer, a ticket or a pin. */
void conn_release(struct conn *conn);
/* Keeps a connection beyond its last answer, until conn_unpin.  Both allow NULL. */
static inline void conn_pin(struct conn *conn)
{
    if (conn != NULL) {
        conn_info(conn)->is_pinned = true;
    }
}
static inline void conn_unpin(struct conn *conn)
{
    if (conn != NULL) {
        conn_info(conn)->is_pinned = false;
        conn_release(conn);
    }
}
/* So many of its requests have begun, without those that wait in the same batch. */
uint64_t conn_requests_begun(const struct conn *conn);
/* Calls on_activity if there is news.  Housekeeping does that, and so does a close. */
void conn_report_activity(struct conn *conn);
struct conn_bytes {
    uint32_t input, output; /* queued */
    uint32_t waiting;       /* charged for the requests that are owed an answer */
};
struct conn_bytes conn_bytes(const struct conn *conn);
struct conn_seen *conn_seen(struct conn *conn, uint32_t partition);
/* NULL: it knows nothing of any. */
const struct conn_seen *conn_seen_of(const struct conn *conn, uint32_t partition);
static inline bool conn_is_authenticated(const struct conn *conn)
{
    return conn_state(conn)->login.authenticated;
}
/* Logged in, within maxclients, and neither MULTI nor WATCH is in force: a command simply runs. */
static inline bool conn_is_plain(const struct conn *conn)
{
    return conn_state(conn)->login.authenticated && conn_state(conn)->transaction == NULL &&
           !conn_state(conn)->is_in_reserve;
}
static inline bool conn_is_checked(const struct conn *conn)
{
    return conn_state(conn)->login.is_checked;
}
static inline bool conn_by_slots(const struct conn *conn)
{
    return conn_state(conn)->port_kind == PORT_SLOTS;
}
/* Scripts and other nodes have no connection: NULL counts as the plain port. */
static inline enum port_kind conn_port_kind(const struct conn *conn)
{
    return conn != NULL ? conn_state(conn)->port_kind : PORT_PLAIN;
}
/* Whose keys the next command means; between MULTI and EXEC a queued SELECT counts. */
uint32_t conn_database(const struct conn *conn);
/* The CONSISTENCY command's level; DEFAULT: the node's. */
static inline enum consistency conn_consistency(const struct conn *conn)
{
    return conn_state(conn)->settings.consistency;
}
/* NULL: the wait is over. */
void conn_set_waiter(struct conn *conn, struct conn_waiter *waiter);
/* Sets last_command (the name must be static). */
static inline void conn_note_command(struct conn *conn, const char *name)
{
    conn_info(conn)->last_command = name;
}
bool conn_is_encrypted(const struct conn *conn);
/* Iterates over live connections in order of id: NULL to begin. */
struct conn *server_next_conn(struct server *server, struct conn *after);
struct conn *server_find_conn(struct server *server, uint64_t id);
/* New connections get ids above this. */
void server_number_from(struct server *server, uint64_t id);
/* Closes the connection when its requests under way have been answered; later ones do not run.
 * Returns false if it was closing already. */
bool conn_close_after_reply(struct conn *conn);
/* The same, but the answer to its last ticket is not sent. */
void conn_close_instead(struct conn *conn, uint64_t ticket);
/* Closes at once (CLIENT KILL); safe also for the connection being parsed. */
void conn_kill(struct conn *conn);
