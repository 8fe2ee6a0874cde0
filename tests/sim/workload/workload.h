/*
 * workload.h — the parts of workload_sim.c, in reading order:
 *
 *   plan.c      what a seed decides for a whole life: cluster, keys, thresholds
 *   draw.c      a call of any row of the command table, from its syntax line
 *   query.c     calls as a request: alone, numbered, in MULTI or in a script
 *   nodes.c     the cluster, and connections to it
 *   round.c     clients send their pipelines at the same time, while an event happens
 *   limits.c    memory and disks fill up and get room again, in the midst of a round
 *   observer.c  a client that subscribes and caches, and reads all keys after each round
 *   latecomers.c  clients that subscribe in the midst of a stream of messages
 *   model.c     one keyspace that runs one call after the other
 *   judge.c     the search for an order of a round in which the model gives the same replies
 *   independent.c  what the judge may not demand of independent keys
 *
 * Only nodes.c looks into a node.  All else goes by the bytes that clients get.
 */
#pragma once

#include "base/large_value_thresholds.h"
#include "base/prng.h"
#include "command/command.h"
#include "services/table.h"
#include "support/tiering.h"
#include "workload/value.h"
#include <inttypes.h>
#include <stdio.h>

enum {
    NAMES_MAX = 32, /* of keys: two for each type */
    NAME_BYTES = 32,
    DATABASES_USED = 3,
    PARTITIONS = 16,
    CLIENTS_MAX = 4,
    CHANNELS = 2,
    BURST_KEYS = 5,
    ROWS_MAX = 1024,
    TICK_MS = 1000, /* the wall clock moves by this, and all expiries are multiples of it */
    NO_NODE = 255,
};

static const uint64_t NS_PER_MILLISECOND = 1000000;

/* ── a life ──────────────────────────────────────────────────────────────────────────────────── */

struct plan {
    uint32_t nodes, groups;
    bool orders_pipelines, has_leases, reads_locally, has_events;
    /* In a drill, no client of another node may notice that one node fails (I58). */
    bool is_drill;
    /* Some of its rounds have limits of memory and disk. */
    bool has_limits;
    /* Clients subscribe in the midst of its rounds. */
    bool has_latecomers;
    uint32_t request_timeout_ms;
    /* The numbers of the databases.  Queries and the model know each by its place here. */
    uint32_t databases[DATABASES_USED];
    uint32_t rows_count;
    uint16_t rows[COMMANDS_COUNT + SUBCOMMANDS_COUNT]; /* the ids of the commands */
    uint32_t padding_bytes;                            /* of some values and members */
    uint32_t latency_us;
    struct thresholds thresholds;
    uint32_t names_count;
    char names[NAMES_MAX][NAME_BYTES];
    const char *types[NAMES_MAX]; /* the group of commands that a name is meant for */
    /* This set of names is in the setting `independent`. */
    uint32_t independent;
};

enum limit { LIMIT_MEMORY, LIMIT_DISK, LIMITS };

struct limit_counts {
    uint64_t lives;
    uint64_t out_of_memory, disk_full, overtaken; /* requests with such a reply */
    uint64_t lost; /* refusals that never reached the node that had asked */
};

/* What a run adds up over its lives. */
struct totals {
    uint64_t rounds, rounds_given_up, queries, calls;
    /* So many reads at healthy nodes have failed in drills, for a reason that judge.c accepts. */
    uint64_t reads_overwritten, replies_cut_short;
    uint64_t succeeded[ROWS_MAX]; /* by row: replies that were no error */
    struct tiering_counts tiering;
    struct limit_counts limits;
};

struct life {
    uint64_t seed;
    bool is_traced;
    struct prng prng;
    struct plan plan;
    struct totals *totals;
    struct nodes *nodes;
    struct observer *observer;
    struct model *model;
    uint32_t groups;      /* now */
    uint64_t wall_ms;     /* likewise */
    uint64_t clock;       /* counts sends and replies, so that any two have an order */
    uint32_t rounds;      /* that have begun */
    uint32_t serial;      /* of calls */
    uint32_t victim;      /* the node that fails or leaves in this round, or NO_NODE */
    const char *focus[2]; /* of the last round */
    uint32_t hot_names;   /* a set: the keys of MIX_STOCK and MIX_CHURN */
    bool has_code;        /* the cluster has query_library and query_script */
    char script_sha[48];
    struct buffer libraries; /* a reply of FUNCTION DUMP */
    bool has_new_replicas;   /* since the cluster has formed */
    bool has_failed;
};

/* Without has_modules, a new type changes no draw, so kept seeds stay what they were. */
void plan_draw(struct plan *plan, struct prng *prng, bool has_modules);
bool row_is_of_module(const struct command *command);
/* What TYPE answers for a key that holds what its name is meant for. */
const char *plan_type(const struct plan *plan, uint32_t name);
void plan_print(const struct plan *plan);

/* Prints the first failure of a life, which then ends. */
void life_fail(struct life *life, const char *invariant, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* ── requests ────────────────────────────────────────────────────────────────────────────────── */

struct step { /* one call of a command */
    const struct command *command;
    uint32_t argc;
    struct slice *argv;
    uint32_t serial;
    uint32_t names; /* a set: its keys */
    uint32_t links; /* the names that it may reach by a compaction rule */
    struct value reply;
};

enum form {
    FORM_ALONE,
    FORM_NUMBERED, /* ONCE */
    FORM_MULTI,
    FORM_WATCHED, /* WATCH and a read of the key, which is the first step; then MULTI */
    FORM_EVAL,    /* with a body of its own */
    FORM_EVALSHA, /* these two share one body, which runs the calls in its arguments */
    FORM_FCALL,
    FORMS,
};

enum fate {
    FATE_IN_DOUBT, /* no reply, or UNKNOWN */
    FATE_DONE,
    FATE_REFUSED,
};

struct query {
    enum form form;
    uint32_t client, node, database;
    bool is_resp3;
    bool is_queued;    /* a script, as the only call between MULTI and EXEC */
    bool is_read_only; /* a script that was sent with EVAL_RO or its like */
    uint32_t count;
    struct step *steps;
    uint32_t declared; /* of a script, a set of names */
    uint32_t replies;  /* that it gets on the wire; the last one is `reply` */
    struct value reply;
    struct value error; /* the first of them that only a cluster or a limit gives */
    enum fate fate;
    uint64_t sent, answered;       /* by life->clock */
    uint64_t sent_ns, answered_ns; /* by the world's */
    uint64_t sent_ms, answered_ms; /* by the wall clock */
};

static inline bool query_is_script(const struct query *query)
{
    return query->form >= FORM_EVAL;
}

static inline bool query_is_overtaken(const struct query *query)
{
    return value_is_error(&query->error, "TRYAGAIN ") && value_is_error(&query->error, "overtaken");
}

static inline const char *row_group(const struct command *command)
{
    return command_container(command)->group;
}

static inline bool step_is(const struct step *step, const char *name)
{
    return strcmp(step->command->full_name, name) == 0;
}

/* `names` has a space before and after each. */
bool step_is_among(const struct step *step, const char *names);
bool step_has_word(const struct step *step, const char *word);
bool step_is_of_catalog(const struct step *step);
/* Returns the flags of its command, but those of a read for a call that lacks a destination. */
uint32_t step_flags(const struct step *step);

/* ── a round ─────────────────────────────────────────────────────────────────────────────────── */

enum event {
    EVENT_NONE,
    EVENT_TICK, /* of the wall clock */
    EVENT_SNAPSHOT,
    EVENT_REGROUP,
    EVENT_JOIN,
    EVENT_FAILOVER,
    EVENT_CRASH,
    EVENT_CUT,
    EVENT_BLACKOUT, /* all nodes lose their power */
    EVENTS,         /* Only drills and rounds with limits draw the events after this count. */
    EVENT_STOP,
    EVENT_PAUSE,
    EVENT_STALL, /* of a disk */
    EVENT_DRAIN,
    EVENT_DEAF,  /* a one-way cut: a node sends, but hears nothing from some others */
    EVENT_RESET, /* the links of a node break */
};

/* What the clients of a round send. */
enum mix {
    MIX_RANDOM,
    MIX_LONG,      /* the same, in one long pipeline of a single client */
    MIX_TURNS,     /* likewise, but scripts and plain commands take turns, each on one key */
    MIX_BURSTS,    /* one writes a few keys in turn, and the others read them all at once */
    MIX_DEADLINES, /* one lets all keys expire at the next tick ... */
    MIX_PROBES,    /* ... and all look at several keys in each request */
    MIX_STOCK,     /* one sets a few keys ... */
    MIX_CHURN,     /* ... and some write and delete them in pipelines, while others watch */
};

struct round {
    struct life *life;
    struct arena arena; /* holds all that follows */
    enum event event;
    enum mix mix;
    uint32_t clients;
    uint32_t groups_before;
    uint32_t limits;       /* a set: these come and go */
    uint32_t full[LIMITS]; /* the set of nodes that are at each limit now */
    bool has_lost_reserve; /* A full disk was left with no byte for deletions and votes. */
    /* These clients have lost their connections in the middle of a long reply. */
    bool is_cut_short[CLIENTS_MAX];
    const char *focus[2]; /* most calls are of these groups of commands */
    uint32_t count;
    struct query *queries; /* client by client, in their order */
    struct query audit;    /* the observer's reads, when all is at rest */
};

static inline bool round_has_limit(const struct round *round, enum limit limit)
{
    return (round->limits >> limit & 1) != 0;
}

/* No node fails, no link is cut, and no disk is full. */
static inline bool round_is_healthy(const struct round *round)
{
    return round->event < EVENT_CRASH && !round_has_limit(round, LIMIT_DISK);
}

/* A node or a link fails, or a disk has no byte left.  A full disk that has its reserve is no such
 * failure: its node hands over, as at a FAILOVER (docs/runbooks/FULL-DISK.md). */
static inline bool round_has_failure(const struct round *round)
{
    return round->event >= EVENT_CRASH || round->has_lost_reserve;
}

/* Whether the node's clients may see more than a pause. */
static inline bool round_may_hurt(const struct round *round, uint32_t node)
{
    return round->life->plan.is_drill ? node == round->life->victim : round_has_failure(round);
}

/* In MIX_CHURN such a client only reads. */
static inline bool client_watches(uint32_t client)
{
    return client == 1;
}

static inline bool round_is_long(const struct round *round)
{
    return round->mix == MIX_LONG || round->mix == MIX_TURNS;
}

static inline bool round_keeps_leaders(const struct round *round)
{
    return round->event < EVENT_REGROUP && round_is_healthy(round);
}

static inline bool round_has_one_group(const struct round *round)
{
    return round->groups_before == 1 && round->life->groups == 1;
}

void round_run(struct life *life, enum event event, enum mix mix, uint32_t limits);

/* limits.c */
void limits_draw(struct plan *plan, uint64_t seed);
/* Draws a round with limits, and runs it. */
void limits_run(struct life *life);
/* Both return the time of the next step; UINT64_MAX: the round has no limits. */
uint64_t limits_begin(struct round *round);
uint64_t limits_step(struct round *round);
/* After each round. */
void limits_count(const struct round *round);
/* These replies of one node will never reach the other; `counts` is a struct limit_counts. */
void limits_note_loss(void *counts, struct slice bytes);
/* Prints the counts.  False: there were many such lives, and they have met too little. */
[[nodiscard]] bool limits_report(const struct limit_counts *sum);

/* draw.c */
bool row_is_drawn(const struct command *command);
void step_draw(struct round *round, enum form form, struct step *out);
void step_draw_row(struct round *round, const struct command *row, struct step *out);
/* From words with spaces between them. */
void step_make(struct round *round, struct step *out, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Pads its last words as long elements are. */
void step_pad(struct round *round, struct step *step, uint32_t count);
/* The read that returns all elements of a key with this TYPE. */
void step_make_read(struct round *round, struct step *out, struct slice type, const char *key);

/* query.c */
extern const char query_library[], query_script[];
void query_draw(struct round *round, struct query *out);
/* Appends what is sent; `database` is the connection's, before and after. */
void query_encode(struct round *round, struct query *query, uint32_t *database, struct buffer *out);
void words_encode(uint32_t argc, const struct slice *argv, struct buffer *out);
/* Takes the nth of its replies on the wire. */
void query_answer(struct query *query, uint32_t nth, const struct value *reply);
/* An XREADGROUP that waits may create its consumer long before it reads, as in Redis. */
bool query_may_join(const struct query *query);
bool query_writes(const struct query *query);
/* UNKNOWN, NOQUORUM, OOM and their like; NULL: it is no such error. */
const char *value_cluster_error(const struct value *value);
/* The limit that this error reports; LIMITS: none. */
enum limit value_limit(const struct value *value);
void step_print(const struct step *step, struct buffer *out);
void query_print(const struct query *query);

/* ── the cluster ─────────────────────────────────────────────────────────────────────────────── */

struct connection {
    uint32_t node;
    struct sim_client *socket;
    struct buffer in, out;
    size_t taken, sent;      /* of those */
    const uint32_t *crashes; /* of its node, and how many there had been when it was opened */
    uint32_t crashes_before;
};

struct nodes *nodes_new(struct life *life);
void nodes_free(struct nodes *nodes);
uint32_t nodes_count(const struct nodes *nodes);
uint64_t nodes_now_ns(const struct nodes *nodes);
/* Lets the world go on.  True: a connection has received something, before that time. */
bool nodes_step(struct nodes *nodes, uint64_t until_ns);
void nodes_wait(struct nodes *nodes, uint64_t ms);
void nodes_tick(struct nodes *nodes);
void nodes_begin(struct nodes *nodes, enum event event);
/* Returns how many long replies the node has cut short since the last call. */
uint64_t nodes_take_lost_loans(struct nodes *nodes, uint32_t node);
/* Returns the set of nodes that take themselves for the partition's leader. */
uint32_t nodes_leaders(const struct nodes *nodes, uint32_t partition);
/* From now on this set of nodes is at the limit, and all others have room.  Returns whether this
 * call has left a disk with no byte at all. */
bool nodes_limit(struct nodes *nodes, enum limit limit, uint32_t full);
/* What the event does after a while, which is usually to heal. */
void nodes_go_on(struct nodes *nodes, enum event event);
/* Heals, lifts the limits, and waits until all that the round has begun is over. */
void nodes_end(struct nodes *nodes, const struct round *round);
/* After a round: the consumer of the stream of changes, if there is one, equals the cluster. */
void nodes_audit(struct nodes *nodes, enum event event);

void connection_open(struct nodes *nodes, struct connection *connection, uint32_t node);
void connection_close(struct connection *connection);
bool connection_is_broken(const struct connection *connection);
void connection_flush(struct connection *connection);
/* The next value that has arrived whole. */
bool connection_take(struct connection *connection, struct arena *arena, struct value *out);
/* The same, but it waits; false: none has come in ten seconds. */
bool connection_await(struct nodes *nodes, struct connection *connection, struct arena *arena,
                      struct value *out);
/* A command of an operator, which has to succeed.  Its words end with NULL. */
void nodes_ask(struct nodes *nodes, const char *const *words, struct buffer *out_text);

/* ── judgement ───────────────────────────────────────────────────────────────────────────────── */

struct observer *observer_new(void);
void observer_free(struct observer *observer);
/* Before a round: connects if it has to, and changes its subscriptions. */
void observer_prepare(struct round *round);
/* The subscriptions that a call of PUBLISH or SPUBLISH reaches. */
uint32_t observer_subscriptions(const struct observer *observer, const struct step *step);
/* After it: fills round->audit, and checks messages and invalidations. */
void observer_audit(struct round *round);

/* Returns NULL if the life has no clients that subscribe late.  The other functions allow that. */
struct latecomers *latecomers_begin(struct round *round);
/* Takes replies and sends requests.  Returns true if nothing is left to send or to wait for. */
bool latecomers_step(struct latecomers *latecomers);
/* After the round: checks their messages, and closes their connections. */
void latecomers_end(struct latecomers *latecomers);

struct model *model_new(struct life *life);
void model_free(struct model *model);
void model_flush(struct model *model);
/* Runs the set of steps `late` at the time of the request's reply, and the others at the time of
 * its sending.  It leaves out the set `refused`, and the steps that got OOM, where a script may
 * be refused them.  Returns how many got the cluster's reply; it stops at the first that does
 * not. */
uint32_t model_run(struct model *model, const struct round *round, const struct query *query,
                   uint32_t late, uint32_t refused);
/* Its own reply to the last step that it ran. */
const struct value *model_reply(const struct model *model);
/* It changes with each write, and is the same whichever way writes to different keys are mixed. */
uint64_t model_hash(const struct model *model);
void model_save(struct model *model, uint32_t slot);
void model_restore(struct model *model, uint32_t slot);
/* The reply of DUMP for a key of the model; empty if there is no such key. */
struct slice model_dump(struct model *model, const char *key, struct arena *arena);

/* independent.c */
void independent_draw(struct plan *plan, uint64_t seed);
void independent_declare(struct life *life);
/* Whether `later` is independent, and need not wait for `earlier`. */
bool independent_may_pass(const struct round *round, const struct query *earlier,
                          const struct query *later);
/* Whether the request is an independent script that was refused, and can have strayed. */
bool independent_has_strayed(const struct round *round, const struct query *query);
/* Replaces each request that need not be atomic by one for each of its keys. */
void independent_split(struct round *round);

/* Whether the manual promises that a connection's request takes effect before a later one. */
bool order_is_promised(const struct round *round, bool orders_pipelines,
                       const struct query *earlier, const struct query *later);
/* Leaves the model in the cluster's state, or fails the life.  False: the round was not judged,
 * and the model's state means nothing. */
bool judge_round(struct round *round);
