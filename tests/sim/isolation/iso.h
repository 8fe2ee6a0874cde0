/*
 * iso.h — the parts of isolation_sim, and the state of one life.
 *
 *   iso_plan.c       the table of troubles, and what a seed draws
 *   iso_nodes.c      the nodes, their memory, the faults, and the loop that gives everybody turns
 *   iso_io.c         keeps the simulated machine's allocations off a node's account
 *   iso_conn.c       a client's connection, and RESP
 *   iso_bystander.c  the well-behaved clients, which know every reply in advance
 *   iso_culprit.c    the clients that make the trouble
 *   iso_verdict.c    the findings, and which of them are known failures
 *
 * Nodes are judged from outside: by options, the bytes that clients see, log events and the heap.
 */
#pragma once

#include "base/buffer.h"
#include "base/prng.h"
#include "config/config.h"
#include "machine/io_sim.h"
#include "support/known_failures.h"
#include "support/tiering.h"

enum {
    ISO_PORT = 7001,
    ISO_NODES_MAX = 5,
    ISO_TAGS = 16, /* one for each partition */
    ISO_STORED_KEYS = 12,
    ISO_STORED_BYTES = 300,
    ISO_BYSTANDERS_PER_NODE = 2,
    ISO_CULPRITS_MAX = 12,
    ISO_REPLIES_MAX = 32, /* of a bystander's batch */
    ISO_ANSWER_WITHIN_MS = 1000,
    ISO_MIB = 1 << 20,
};

static const uint64_t ISO_MS = 1000000;

/* ── the plan ────────────────────────────────────────────────────────────────────────────────── */

enum iso_fault {
    ISO_NO_FAULT,
    ISO_LINK_CUT,    /* between the culprits' node and the leader of the far tag */
    ISO_NO_MAJORITY, /* two replicas of the far tag are killed or cut off */
    ISO_SLOW_DISK,   /* at a replica of the far tag */
};

/* What a trouble does to a node.  Known failures are tied to these. */
enum iso_kind {
    ISO_FAULT_ALONE,
    ISO_LARGE_READS,   /* short reads with large replies */
    ISO_LARGE_ANSWERS, /* short writes or scripts with large replies */
    ISO_SUBSCRIBER,
    ISO_FLOOD,
    ISO_STALL,       /* the culprit stops in the middle of something */
    ISO_HELD,        /* its pipeline waits for a group that has a fault */
    ISO_TRANSACTION, /* its transactions span a healthy group and one that has a fault */
};

enum iso_reading { ISO_READS, ISO_NEVER_READS, ISO_READS_AFTER_SENDING, ISO_READS_SLOWLY };

/* Commands are written as iso_encode takes them.  The first tag is the near one, whose group is
 * healthy; the second is the far one. */
struct iso_trouble {
    const char *name;
    enum iso_kind kind;
    enum iso_fault fault;
    const char *opening;  /* sent once; NULL: nothing */
    const char *repeated; /* sent after it, over and over; NULL: nothing */
    const char *rival;  /* every second connection repeats this instead, on its neighbour's keys */
    uint32_t times;     /* by each connection; 0: `mebibytes` decides */
    uint32_t mebibytes; /* of the requests or their large replies, over all connections */
    uint32_t connections; /* at most */
    bool needs_groups;
    bool spans_groups; /* one request needs both the near and the far group */
    bool is_cut_short; /* the last byte of the last request is never sent */
};

enum iso_limits {
    ISO_ALL_LIMITS, /* maxmemory, maxmemory-clients and client-output-buffer-limit */
    ISO_CLIENT_LIMITS,
    ISO_MAXMEMORY_ALONE,
    ISO_CONTAINER,    /* no option is set, and the node's cgroup has a limit */
    ISO_PUBSUB_LIMIT, /* maxmemory, and the class pubsub of client-output-buffer-limit */
};

enum {
    ISO_MAXMEMORY_MIB = 24,
    ISO_CLIENTS_MIB = 4,
    ISO_OUTPUT_MIB = 2,
    ISO_CONTAINER_MIB = 64,
    ISO_REQUEST_TIMEOUT_MS = 3000,
};

struct iso_plan {
    const struct iso_trouble *trouble;
    uint32_t nodes, groups;
    enum iso_limits limits;
    const char *policy;
    bool is_ordered, has_leases, reads_locally;
    uint32_t steps;    /* the set that bystanders draw from */
    bool is_at_leader; /* without a fault: the culprits' node leads the near tag */
    enum iso_reading reading;
    uint32_t connections;
    uint32_t volume_bytes; /* the trouble's `mebibytes`, or a part of them */
    uint32_t large_bytes;  /* of the value that large replies carry */
    uint32_t trouble_ms;
    uint32_t disk_delay_ms;
    bool is_paced; /* ISO_SUBSCRIBER: it publishes 1 MiB every 100 ms, and not all at once */
    bool kills;    /* ISO_NO_MAJORITY: the two nodes are killed, not cut off */
};

/* ── a life ──────────────────────────────────────────────────────────────────────────────────── */

struct iso;

/* The bytes that one node has allocated. */
struct iso_account {
    uint64_t bytes, peak_bytes;
    uint64_t total_bytes;     /* including what was freed */
    uint64_t container_bytes; /* the limit of the node's cgroup; 0: none */
};

struct iso_node {
    struct iso *iso;
    struct sim_node *machine;
    struct io *io;
    struct log *log;
    struct node *node;
    struct config config;
    struct iso_account account;
    uint64_t rest_bytes;  /* allocated before the trouble began */
    uint64_t bound_bytes; /* 0: not known yet */
    bool has_exceeded;    /* its first bound, so it has the wider one now */
    uint32_t overruns;    /* client_overrun events */
};

/* A hash tag, and where its keys lay when the trouble began. */
struct iso_tag {
    char name[8];
    uint32_t group, leader;
    uint32_t replicas; /* a set of nodes */
};

struct iso_conn {
    struct sim_client *client; /* NULL: closed */
    uint32_t node;
    struct buffer in, out;
    size_t sent;
    void (*on_turn)(struct iso *iso, struct iso_conn *conn); /* NULL: iso_ask is waiting */
    uint64_t wake_ns;                                        /* UINT64_MAX: only for news */
};

enum iso_step {
    ISO_GET_STORED,
    ISO_SET,
    ISO_INCR,
    ISO_GET,
    ISO_TIME,
    ISO_MGET,
    ISO_MULTI,
    ISO_EVAL,
    ISO_EVALSHA,
    ISO_FCALL,
    ISO_SHARED_KEY, /* a write of a key that the culprits' transactions use too */
    ISO_STEPS,
};

enum { ISO_SCRIPTS = 1 << ISO_EVAL | 1 << ISO_EVALSHA | 1 << ISO_FCALL };

struct iso_bystander {
    struct iso_conn conn; /* first, so that a turn finds the bystander */
    uint32_t tags[2];
    uint32_t name;         /* of its two counters, one with each tag */
    uint64_t counters[2];  /* their values; 0: not written yet */
    uint64_t committed_ns; /* when the last batch with a MULTI of these counters ended; 0: none */
    /* The batch that is under way. */
    uint64_t sent_ns;
    uint32_t step_count;
    uint32_t steps; /* a set */
    uint32_t used;  /* a set of tags */
    uint32_t replies_due, replies_seen;
    struct buffer expected[ISO_REPLIES_MAX]; /* how each reply begins */
    uint32_t reads[ISO_REPLIES_MAX];         /* sets of counters ... */
    uint32_t overwritten[ISO_REPLIES_MAX];   /* ... and those that later requests may change */
    bool is_in_doubt;                        /* a reply was wrong, so the counters are unknown */
};

struct iso_culprit {
    struct iso_conn conn; /* first, likewise */
    struct buffer repeated;
    uint32_t times_left;
    size_t paced_bytes; /* sent since it last woke */
    bool has_sent_all, has_all_replies;
    bool was_closed; /* by the node */
};

enum iso_symptom {
    ISO_SLOW,        /* a bystander waited too long */
    ISO_UNAVAILABLE, /* it got UNKNOWN, NOQUORUM or TRYAGAIN */
    ISO_ERROR,       /* it got another error, but not OOM */
    ISO_OOM,         /* its write was refused */
    ISO_EVICTED,     /* a key of its is gone from a cache */
    ISO_WRONG,       /* it got another wrong reply */
    ISO_CLOSED,      /* its connection was closed */
    ISO_MEMORY,      /* a node exceeded its bound */
    ISO_RUNAWAY,     /* it exceeded that by more than the trouble's volume explains */
    ISO_DEADLOCK,    /* a culprit that reads was neither answered nor closed */
    ISO_UNLOGGED,    /* a culprit was closed without a line in the log */
    ISO_NOT_CLOSED,  /* a subscriber outlived its limit */
    ISO_CONSUMER,    /* an invariant of consumer/consumer.h */
    ISO_SETUP,       /* the cluster did not form, or a node ended */
    ISO_SYMPTOMS,
};

struct iso_finding {
    enum iso_symptom symptom;
    uint32_t node;
    const struct iso_bystander *bystander; /* with the batch that met it; NULL: none */
};

struct iso {
    uint64_t seed;
    bool is_traced;
    struct known *known;
    struct prng prng;
    struct iso_plan plan;
    struct tiering tiering;
    struct sim_world *world;
    struct iso_node nodes[ISO_NODES_MAX];
    struct iso_tag tags[ISO_TAGS];
    char script_sha[41];

    uint32_t culprit_node, near_tag, far_tag;
    uint32_t faulty;         /* the set of nodes that have the fault; of a cut link, both ends */
    uint64_t interrupted_ns; /* when a lost majority met the culprits' commits; 0: none has */

    struct iso_bystander bystanders[ISO_NODES_MAX * ISO_BYSTANDERS_PER_NODE];
    uint32_t bystander_count, names_used;
    bool is_ending; /* bystanders begin no further batch */
    bool has_seen_oom;
    uint64_t batches, longest_wait_ns;
    struct iso_culprit culprits[ISO_CULPRITS_MAX];
    uint32_t culprit_count;
    uint64_t culprit_bytes; /* of all the requests that they repeat */

    bool has_met[KNOWN_CASES];
    uint32_t failed; /* the set of symptoms that nothing excuses */
};

static inline uint64_t iso_now_ns(const struct iso *iso)
{
    return sim_world_now_ns(iso->world);
}

static inline uint32_t iso_draw(struct iso *iso, uint32_t bound)
{
    return (uint32_t)prng_below(&iso->prng, bound);
}

static inline bool iso_has(uint32_t set, uint32_t member)
{
    return (set >> member & 1) != 0;
}

/* isolation_sim.c: charges further allocations to this account, or with NULL to nobody.  Returns
 * the account that was charged before. */
struct iso_account *iso_charge(struct iso_account *account);

/* iso_plan.c: a random member of a set that is not empty. */
uint32_t iso_draw_among(struct iso *iso, uint32_t set);
void iso_plan_draw(struct iso *iso);
/* Chooses the culprits' node, their tags and the faulty nodes, once the tags have their places. */
void iso_plan_place(struct iso *iso);
void iso_plan_print(const struct iso *iso);
/* False if the fault concerns the tag's keys, or the node's clients, by its nature. */
bool iso_spares_tag(const struct iso *iso, uint32_t tag);
bool iso_spares_node(const struct iso *iso, uint32_t node);

/* iso_nodes.c.  False: the cluster did not come to rest. */
bool iso_nodes_start(struct iso *iso);
void iso_nodes_free(struct iso *iso);
/* From now on the memory of every node is checked after each of its turns. */
void iso_nodes_bound(struct iso *iso);
void iso_fault_set(struct iso *iso, bool is_on);
void iso_run(struct iso *iso, uint64_t duration_ms);
/* Sends what `conn` has encoded, and runs the world until so many replies are in conn->in.  False:
 * they did not come. */
bool iso_ask(struct iso *iso, struct iso_conn *conn, uint32_t replies);
/* The same on a new connection.  The life fails unless all replies come, and none is an error. */
void iso_operate(struct iso *iso, uint32_t node, struct buffer *commands, uint32_t replies);

/* iso_io.c: takes `inner` over. */
struct io *iso_io_new(struct io *inner, const struct iso_account *account);

/* iso_conn.c */
void iso_conn_open(struct iso *iso, struct iso_conn *conn, uint32_t node);
void iso_conn_close(struct iso_conn *conn);
/* True when all of conn->out is sent; it is empty then. */
bool iso_conn_flush(struct iso_conn *conn);
bool iso_conn_has_ended(const struct iso_conn *conn);
/* Appends commands as RESP.  Words are separated by spaces, and commands by the word ";".  A word
 * "#n" stands for n bytes, and "@1" and "@2" at the start of a word for the two tags. */
void iso_encode(struct buffer *out, const char *first_tag, const char *second_tag,
                const char *format, ...) __attribute__((format(printf, 4, 5)));
/* The size of the RESP2 reply that starts at this offset; 0 while it is incomplete. */
size_t iso_reply_size(const struct buffer *in, size_t offset);

/* iso_bystander.c */
void iso_bystanders_store(struct iso *iso);
void iso_bystanders_start(struct iso *iso);
/* Waits for their last batches, and reads every key that they have stored. */
void iso_bystanders_finish(struct iso *iso);
void iso_bystanders_free(struct iso *iso);

/* iso_culprit.c */
void iso_culprits_store(struct iso *iso);
void iso_culprits_start(struct iso *iso);
/* Judges what became of them, and closes their connections. */
void iso_culprits_finish(struct iso *iso);

/* iso_verdict.c: fails the life, unless the finding is a known failure. */
void iso_report(struct iso *iso, struct iso_finding finding, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
