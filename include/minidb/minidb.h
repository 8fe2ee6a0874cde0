/*
 * minidb.h — the client library of minidb.
 *
 *     struct minidb *db = minidb_open(&(struct minidb_options){ .nodes = "db1:7001 db2:7001" });
 *     const struct minidb_reply *reply;
 *     if (minidb_run(db, &reply, "INCR visits:%s", page) == MINIDB_DONE) {
 *         printf("%lld\n", reply->integer);
 *     }
 *     minidb_close(db);
 *
 * Give it any nodes of a cluster: it finds the others, speaks to one of them, and goes on with
 * another when that one dies.  Nobody has to guess: every request ends with one of these outcomes:
 *
 *   MINIDB_DONE      it was carried out, once
 *   MINIDB_NOT_DONE  it was not, and never will be
 *   MINIDB_UNKNOWN   nobody answered in time: it may have been carried out or may still be, once
 *
 * Writes are numbered (ONCE in CONSISTENCY.md), so that they can be sent again, to any node,
 * until they are answered.  A pipeline keeps its order (with `ordered-pipelines no`, only within a
 * group): what is refused while later requests are under way is reported instead of repeated
 * behind them.  Only when a connection breaks before that was heard can it take effect
 * behind later ones.  A read is not sent again behind a write that may have changed its keys: it
 * fails.
 *
 * The time that a blocking command (BLPOP, XREAD BLOCK) waits at its node is added to the timeout
 * of that request and of those behind it.
 *
 * It speaks to Redis as well.  Redis does not know numbers: there a write whose connection breaks
 * is MINIDB_UNKNOWN at once, and replicas are passed over.
 *
 * A struct minidb belongs to one thread at a time, and to one process: open it after fork.  It
 * never raises a signal.  When the machine has no memory left the process ends, with one line on
 * stderr.
 *
 * Link with `pkg-config --libs libminidb`.  Programs: examples/counter.c, pipeline.c, event_loop.c.
 */
#ifndef MINIDB_MINIDB_H
#define MINIDB_MINIDB_H

#include <stddef.h>

#ifdef __cplusplus
extern "C" {
#endif

struct minidb;

struct minidb_options {
    /* Each node is host:port, or the path of a Unix socket, which begins with / or ./ and has %20,
     * %2C and %25 for a space, a comma and a percent sign.  Spaces or commas separate nodes.  NULL
     * means 127.0.0.1:7001. */
    const char *nodes;
    const char *user, *password; /* NULL: none */
    unsigned database;
    unsigned timeout_ms; /* of a request, with all its repetitions; 0: 10000 */
};

enum minidb_outcome { MINIDB_DONE, MINIDB_NOT_DONE, MINIDB_UNKNOWN };

/* Who answers a read, and what that promises: docs/applications/CONSISTENCY.md. */
enum minidb_level {
    MINIDB_DEFAULT, /* the node's setting: STRONG, if nobody changed it */
    MINIDB_ANY,     /* the node that is asked.  Never goes back, until another node is asked */
    MINIDB_QUORUM,
    MINIDB_ALL,
    MINIDB_STRONG
};

enum minidb_type {
    MINIDB_NULL,
    MINIDB_STATUS,  /* text: "OK" */
    MINIDB_ERROR,   /* text: "WRONGTYPE Operation against ..." */
    MINIDB_INTEGER, /* integer, and its digits in text */
    MINIDB_TEXT,    /* text: any bytes */
    MINIDB_BOOLEAN, /* integer: 0 or 1 */
    MINIDB_DOUBLE,  /* text: as it was sent */
    MINIDB_ARRAY,   /* items */
    MINIDB_MAP      /* items: key, value, key, value ... */
};

struct minidb_reply {
    enum minidb_type type;
    size_t size;      /* of text, in bytes; or so many items */
    const char *text; /* with a 0 behind it; never NULL */
    long long integer;
    const struct minidb_reply *items;
};

/* NULL when `nodes` is no list of addresses.  Does not connect yet: the first request does. */
struct minidb *minidb_open(const struct minidb_options *options);

/* Files are PEM.  The certificate of every node is checked, and so is the name in it. */
struct minidb_tls_options {
    const char *ca_file, *ca_dir;     /* authorities to trust; both NULL: the machine's */
    const char *cert_file, *key_file; /* this client's own; NULL: it has none */
    const char *key_password;         /* NULL: the key has none */
    const char *server_name; /* that all nodes' certificates are for; NULL: each one's host */
};

/* The same over TLS.  `tls` may be NULL.  The files are read now: NULL when one of them is wrong,
 * and then `error` (may be NULL) has one line that says how. */
struct minidb *minidb_open_tls(const struct minidb_options *options,
                               const struct minidb_tls_options *tls, char *error,
                               size_t error_size);

/* What is not answered yet is told its outcome.  NULL is allowed. */
void minidb_close(struct minidb *db);
/* The node that is spoken to, "127.0.0.1:7001", or why there is none. */
const char *minidb_node(const struct minidb *db);
/* Grows whenever another connection is begun. */
unsigned long minidb_connections(const struct minidb *db);

/* ── one request at a time ───────────────────────────────────────────────────────────────────────
 *
 * `format` is the command, its words separated by spaces.  In a word stand
 *
 *   %s  const char *        %b  const void *, size_t: any bytes        %%  a percent sign
 *   %d  int                 %lld  long long
 *
 * and what they insert is never split.  *reply is the result, or an error that says why there is
 * none; valid until the next call with this `db`.  `reply` may be NULL. */

/* A command about keys. */
enum minidb_outcome minidb_run(struct minidb *db, const struct minidb_reply **reply,
                               const char *format, ...);
/* One that only reads, at a level. */
enum minidb_outcome minidb_read(struct minidb *db, enum minidb_level level,
                                const struct minidb_reply **reply, const char *format, ...);
/* One about a node or the cluster: INFO, CONFIG ...  Sent once.
 *
 * What changes the connection (SELECT, MULTI, HELLO ...) is not for this library: the database is
 * an option, and a transaction one request: minidb_run(db, &reply, "EXEC 3 SET a 1 2 INCR a"). */
enum minidb_outcome minidb_ask(struct minidb *db, const struct minidb_reply **reply,
                               const char *format, ...);

/* ── pipelines ───────────────────────────────────────────────────────────────────────────────── */

/* Called once for each request, by minidb_wait, minidb_step, minidb_close or a call above; in the
 * order of the answers.  `reply` is valid until it returns.  It may send more, and call nothing
 * else. */
typedef void minidb_done(void *context, enum minidb_outcome outcome,
                         const struct minidb_reply *reply);

/* As minidb_run and minidb_read, without waiting.  `done` may be NULL. */
void minidb_send(struct minidb *db, minidb_done *done, void *context, const char *format, ...);
void minidb_send_read(struct minidb *db, enum minidb_level level, minidb_done *done, void *context,
                      const char *format, ...);

struct minidb_text {
    const char *data;
    size_t size;
};

enum minidb_way { MINIDB_RUN, MINIDB_READ, MINIDB_ASK };

struct minidb_request {
    const struct minidb_text *words; /* copied */
    size_t count;
    enum minidb_way way;
    enum minidb_level level; /* of MINIDB_READ */
    minidb_done *done;
    void *context;
};

/* The same without a format. */
void minidb_send_request(struct minidb *db, const struct minidb_request *request);
/* Waits until everything that was sent is answered or given up. */
void minidb_wait(struct minidb *db);
/* Requests whose `done` was not called yet. */
size_t minidb_pending(const struct minidb *db);

/* ── messages ────────────────────────────────────────────────────────────────────────────────────
 *
 * Subscriptions share the connection with all other requests, and are renewed on the next one when
 * it breaks.  Between MINIDB_LOST and MINIDB_RESUMED messages may be missing; at other times none
 * is.  Of Redis they need version 6 or later.  Program: examples/subscribe.c. */

enum minidb_topic { MINIDB_CHANNEL, MINIDB_PATTERN, MINIDB_SHARD_CHANNEL, MINIDB_MONITOR };

enum minidb_news {
    MINIDB_MESSAGE, /* text: the message, or a line of MONITOR */
    MINIDB_LOST,    /* text: why */
    MINIDB_RESUMED  /* text: at which node */
};

/* What does not apply is empty.  No 0 stands behind the texts. */
struct minidb_message {
    enum minidb_news news;
    struct minidb_text pattern, channel, text;
};

/* Called as minidb_done is, with the same rules, and by minidb_receive. */
typedef void minidb_heard(void *context, const struct minidb_message *message);
void minidb_on_message(struct minidb *db, minidb_heard *heard, void *context);

/* Waits for the confirmation, as minidb_run does.  MINIDB_MONITOR has no name. */
enum minidb_outcome minidb_subscribe(struct minidb *db, const struct minidb_reply **reply,
                                     enum minidb_topic topic, const char *name, size_t size);
/* Does not wait: some more messages may come.  The end of MINIDB_MONITOR takes a new connection. */
void minidb_unsubscribe(struct minidb *db, enum minidb_topic topic, const char *name, size_t size);
/* Waits until `heard` has been called, at most so long; -1: for ever.  Returns how often it was. */
size_t minidb_receive(struct minidb *db, int timeout_ms);

/* ── with your own event loop ────────────────────────────────────────────────────────────────────
 *
 *     minidb_wants(db, &wants);            wait for its events, at most wants.timeout_ms
 *     minidb_step(db);                     then, or whenever you like
 *
 * Ask again after each step: the descriptor changes with the node.  A step never waits, but for the
 * name of a node that is no address. */
struct minidb_wants {
    int fd;         /* -1: none right now */
    short events;   /* POLLIN, POLLOUT */
    int timeout_ms; /* -1: for ever */
};

void minidb_wants(const struct minidb *db, struct minidb_wants *out);
void minidb_step(struct minidb *db);

/* ── the feed of changes ─────────────────────────────────────────────────────────────────────────
 *
 * Everything that the cluster commits, in order, as Redis commands: docs/applications/CHANGES.md.
 * A feed has a connection of its own.  When that breaks the feed resumes at any node, and misses
 * and repeats nothing.  Program: examples/changes.c. */

struct minidb_feed;

enum { MINIDB_POSITION_SIZE = 34 }; /* of a position with the 0 behind it */

/* No 0 stands behind the texts. */
struct minidb_change {
    unsigned database;
    struct minidb_text key;          /* data is NULL if the command has none: FLUSHALL, FUNCTION */
    const struct minidb_text *words; /* the command; its name is in upper case */
    size_t count;
};

/* One or more whole transactions.  A heartbeat is a commit without changes. */
struct minidb_commit {
    char position[MINIDB_POSITION_SIZE]; /* a feed opened from here begins with the next commit */
    /* Since 1970.  Of a heartbeat: the feed is complete up to this time; 0: that is not known. */
    long long time_ms;
    const struct minidb_change *changes; /* those that match the pattern; never a SELECT */
    size_t count;
    /* All commands in RESP, whatever the pattern.  They begin and end in database 0. */
    struct minidb_text raw;
    size_t raw_count; /* SELECT counts */
};

enum minidb_feed_event {
    MINIDB_FEED_COMMIT,
    MINIDB_FEED_HEARTBEAT, /* first of all, and then about once a second */
    MINIDB_FEED_TIMEOUT,   /* nothing came in time, or a signal did; the feed goes on trying */
    MINIDB_FEED_TOO_OLD,   /* final: the cluster does not have all commits after the position */
    MINIDB_FEED_FAILED     /* final: the login or the right is refused, or the stream is invalid */
};

/* Takes the nodes, login and TLS of `db`, which must be closed after the feed.  from: a position;
 * NULL: now, which the first heartbeat names.  pattern: a glob for keys, which flushes always
 * match; NULL: everything.  Returns NULL if `from` is no position.  Does not connect yet. */
struct minidb_feed *minidb_feed_open(const struct minidb *db, const char *from,
                                     const char *pattern);
void minidb_feed_close(struct minidb_feed *feed); /* NULL is allowed */
/* Waits at most so long; -1: for ever.  *commit is valid until the next call, and NULL unless the
 * event is a commit or a heartbeat. */
enum minidb_feed_event minidb_feed_next(struct minidb_feed *feed, int timeout_ms,
                                        const struct minidb_commit **commit);
/* Why the feed has ended, or has no node at the moment; NULL: nothing is wrong. */
const char *minidb_feed_error(const struct minidb_feed *feed);
/* In an event loop, call minidb_feed_next with timeout 0 until it times out, then wait for this. */
void minidb_feed_wants(const struct minidb_feed *feed, struct minidb_wants *out);

#ifdef __cplusplus
}
#endif

#endif
