/*
 * context.h — a command while it runs: its row of the table, its arguments, its time, its reply.
 */
#pragma once

#include "base/compiler.h"
#include "base/database.h"
#include "base/limits.h"
#include "base/slice.h"
#include "network/protocol/reply.h"
#include "storage/kv/keyspace.h"

#include <stdbool.h>
#include <stdint.h>

struct arena;
struct conn;
struct host;
struct command;
struct command_ctx;
struct pace;

enum command_flag {
    COMMAND_READ = 1 << 0,    /* reads keys */
    COMMAND_WRITE = 1 << 1,   /* may change keys: goes through the log */
    COMMAND_DENYOOM = 1 << 2, /* may use more memory: refused over maxmemory */
    COMMAND_FAST = 1 << 3,    /* constant or logarithmic time */
    COMMAND_ADMIN = 1 << 4,
    COMMAND_NOAUTH = 1 << 5,  /* allowed before AUTH */
    COMMAND_LOADING = 1 << 6, /* allowed while loading */
    COMMAND_STALE = 1 << 7,
    COMMAND_BLOCKING = 1 << 8,
    COMMAND_NOSCRIPT = 1 << 9,
    COMMAND_PUBSUB = 1 << 10,
    COMMAND_NOMULTI = 1 << 11,
    COMMAND_MOVABLE_KEYS = 1 << 12,
    COMMAND_SKIP_SLOWLOG = 1 << 13,
    COMMAND_CONNECTION = 1 << 14, /* changes the connection; no data */
    COMMAND_KEYSPACE =
        1 << 15, /* looks at all partitions (KEYS, SCAN, DBSIZE, RANDOMKEY, FLUSHALL) */
    COMMAND_BY_KEY = 1 << 16, /* answers an array with an element for each key (MGET) */
    COMMAND_PROPOSES =
        1 << 17, /* a subcommand that may change the cluster (COMMAND_WAIT_CLUSTER, _LEADER) */
    COMMAND_TRANSACTION = 1 << 18, /* MULTI, EXEC, DISCARD, WATCH: run also between MULTI and EXEC,
                                      where others are queued */
    COMMAND_FREES = 1 << 19,       /* only removes: allowed when the disk is full to others */
    COMMAND_OTHER_KEYS = 1 << 20,  /* of a request (command_effect), not of a row: it looks at keys
                                      that no argument names (SORT k BY w_*) */
    COMMAND_FOR_NODES = 1 << 21,   /* takes ON (admin/on_nodes.h), so it runs without a conn */
    COMMAND_PREPARES_OPTIONS = 1 << 22, /* without optional arguments `prepare` has nothing to do */
    COMMAND_POPS = 1 << 23,       /* hands out a job: its answer must not be lost (forward.h) */
    COMMAND_GROWS = 1 << 24,      /* may need much more memory than it brings (type_ops.growth) */
    COMMAND_LONG_ARGS = 1 << 25,  /* an argument may exceed VALUE_BYTES_MAX */
    COMMAND_TAKES = 1 << 26,      /* pops a list, set or sorted set into its reply (deliveries.h) */
    COMMAND_USES_FILES = 1 << 27, /* may wait for the operator's files (COMMAND_WAIT_FILES) */
    COMMAND_SCRIPT = 1 << 29,     /* runs a script: it has one more argument (script/caller.h) */
};

/* What happens when the keys of a command lie in different partitions. */
enum command_spread {
    SPREAD_NONE,    /* no keys, or one */
    SPREAD_READ,    /* a read that must see all keys together (LCS) */
    SPREAD_SPLIT,   /* a part for each partition: their answers are added up, or put into the order
                       of the keys (COMMAND_BY_KEY).  DEL, EXISTS, MGET; all keys from the first
                       argument on */
    SPREAD_EFFECTS, /* a write that must see all keys together (RENAME, MSETNX): it runs in
                       effects mode */
    SPREAD_EVERYWHERE, /* a write without keys that empties every partition (FLUSHALL) */
};

/* Where the keys of a command with COMMAND_MOVABLE_KEYS are. */
enum command_keys {
    KEYS_COUNTED, /* behind their number: LMPOP 2 a b LEFT */
    KEYS_PAIRS,   /* the same, each with a value */
    KEYS_STREAMS, /* behind STREAMS (command/stream_keys.h) */
    KEYS_STORE,   /* first, and behind STORE or STOREDIST (command/command_store.h) */
    KEYS_SORT,    /* first, behind STORE, and wherever its patterns lead */
    KEYS_CALLS,   /* in the commands that are its arguments (command/calls.h) */
    KEYS_WRAPPED, /* counted, and those of a pop that may follow (command/wrapped_pop.h) */
};

typedef void command_fn(struct command_ctx *ctx);
/* Checks arguments before anything is logged and rewrites relative and local things (EX 10 ->
 * PXAT ms).  Returns 0, or writes an error reply (or the whole reply: nothing to do) and returns
 * 1.  New arguments are put into ctx->prepared. */
typedef int command_prepare_fn(struct command_ctx *ctx);
/* True when a write, as its client sent it, surely changes nothing on what is there.  It may always
 * say false.  Its reply goes nowhere (partition/noop_writes.h). */
typedef bool command_noop_fn(struct command_ctx *ctx);
/* Parses argv[at], which is long, ahead of the command (db/preparsed.h). */
typedef struct preparsed *command_preparse_fn(const struct command *command, uint32_t argc,
                                              const struct slice *argv, uint32_t at,
                                              struct pace *pace);

/* A row of the table: a command, or a subcommand of one (CLIENT LIST, OBJECT ENCODING), which is
 * just as much a command: with keys, flags, statistics. */
struct command {
    const char *name;             /* lower case; of a subcommand its own word: "list" */
    const char *full_name;        /* "client|list"; of a command its name */
    const struct command *parent; /* of a subcommand; NULL: it is none */
    command_fn *run;
    command_prepare_fn *prepare; /* NULL: nothing to check */
    int16_t arity;               /* Redis's: includes the name; negative: at least */
    uint16_t opcode;             /* of data commands: stable for ever, in the log; 0 for others */
    uint32_t flags;              /* enum command_flag */
    enum command_spread spread;
    int16_t first_key, last_key, key_step; /* Redis's; first_key 0: none */
    const char *group;                     /* "string", "generic", ... */
    const char *since;
    const char *summary;
    const char *complexity;
    const char
        *arguments; /* syntax after the name, as `redis-cli` HELP shows: "key value [NX | XX]" */
    uint32_t id;    /* place in the table: index of statistics.  Subcommands follow all commands */
    const struct command *subcommands; /* of a container: the first; the others follow it */
    const struct command_table *table;
    /* The few rows that have these name them at their end. */
    command_preparse_fn *preparse;
    command_noop_fn *is_noop;
    enum command_keys keys;
    uint16_t reader;     /* the opcode of the command that it is without STORE */
    bool always_touches; /* WATCH sees it, even if its stream stays as long as it was */
    bool takes_duration; /* FOR duration may follow ON */
};

enum { COMMAND_PREPARED_MAX = 8 };

/* The client that has sent an admin command, perhaps to another node. */
struct command_caller {
    struct slice user, address;
};

struct verify_request {
    uint32_t partition; /* or VERIFY_ALL (verify_report.h) */
    uint64_t trusted;   /* the node that is right where no majority is; 0: none */
    bool is_for_asker;  /* a comparison counts only if the replica of the asking node took part */
    enum verify_shape {
        VERIFY_TOTALS, /* VERIFY, REPAIR */
        VERIFY_ROOT,   /* MERKLE ROOT ... */
        VERIFY_TREE,
        VERIFY_DIFF,
    } shape;       /* of the reply */
    uint64_t node; /* whose tree is shown; 0: all */
};

struct command_ctx {
    const struct command *command;
    const struct slice *argv;
    uint32_t argc;
    struct reply *reply;
    struct keyspace *keyspace;
    bool is_part;       /* of KEYS, SCAN, DBSIZE, RANDOMKEY in a cluster: this partition alone */
    uint32_t partition; /* that, or the entry's */
    enum consistency consistency; /* of the request; GET's prepare reads its own argument into it */
    uint64_t now_ms;              /* reads: the wall clock; writes: the entry's time */
    uint64_t version;             /* writes: the entry's index; 0: it does not run from the log */
    uint64_t seed;                /* writes: the entry's; reads: any */
    uint64_t first_key_hash;      /* hash_key of the first key when has_first_key_hash */
    uint32_t first_key_partition;
    bool has_first_key_hash;
    uint8_t logged_under;    /* the cluster version of the entry that runs; 0: none does */
    bool is_scripted;        /* a script has called it */
    bool keeps_expired;      /* for a standby: no key or field counts as expired */
    bool is_too_new;         /* command_lacks has answered */
    struct effects *effects; /* effects mode: collects instead of changing */
    struct command_stats_delta *stats;       /* hits and misses are counted here */
    const struct catalog_calls *other_calls; /* of its transaction; NULL: it is in none */
    /* prepare: the rewritten arguments (args.h) */
    struct {
        struct slice args[COMMAND_PREPARED_MAX];
        uint32_t argc; /* 0: the original ones stay */
        char text[64]; /* room for numbers */
    } prepared;
    struct arena *arena; /* prepare: for more than that (EXEC) */
    /* admin and connection commands only; NULL at apply */
    struct host *host;
    struct conn *conn;                   /* NULL as well: another node passed the command on */
    const struct command_caller *caller; /* of a command with ON; else NULL */
    /* An admin command may leave its answer to the root instead of writing a reply: */
    enum command_wait {
        COMMAND_WAIT_NONE,
        COMMAND_WAIT_SNAPSHOT, /* SAVE: answered when the running snapshot has ended */
        COMMAND_WAIT_SYNC, /* WAITAOF: answered when everything logged so far is on the platter, or
                              at wait_until_ms */
        COMMAND_WAIT_CLUSTER, /* CLUSTER DRAIN ...: answered when what the cluster's leader has just
                                 proposed is decided */
        COMMAND_WAIT_LEADER,  /* the same, asked elsewhere, or too early: nothing was done; it runs
                                 (as `asked`, if that has arguments) where and when
                                 host->control->leads_cluster, and its answer is this one's */
        COMMAND_WAIT_USERS, /* ACL SETUSER ...: as COMMAND_WAIT_CLUSTER, and when all members within
                               reach have it; the answer is wait_count, or OK if that is negative */
        COMMAND_WAIT_REPLICAS, /* WAIT: answered when wait_replicas of them have what was written so
                                  far, or at wait_until_ms */
        COMMAND_WAIT_MEMORY,   /* MEMORY PURGE: answered when the machine has the memory back */
        COMMAND_WAIT_VERIFY,   /* VERIFY, MERKLE ...: answered when replicas have been compared as
                                  `verify` wants it, or at wait_until_ms */
        COMMAND_WAIT_SCRUB,    /* SCRUB: answered when the files have been read again */
        COMMAND_WAIT_RECOVER,  /* CLUSTER RECOVER: answered by the host, when it is over */
        COMMAND_WAIT_WRITES,   /* CLIENT PAUSE ... ON: answered when no write is under way */
        COMMAND_WAIT_FILES, /* CONFIG REWRITE ...: nothing was done; it runs again when a worker has
                               read or written its files */
    } wait;
    struct {
        uint32_t argc;
        const struct slice *argv; /* from argv on, or in the arena */
    } asked;
    struct verify_request verify;
    uint32_t wait_replicas;
    int64_t wait_count;
    uint64_t wait_until_ms; /* 0: no limit */
};

struct command_stats_delta {
    uint64_t hits, misses;
};

/* ── the cluster version (base/features.h) ───────────────────────────────────────────────────── */

/* Whether the command is to behave in the new way.  From the log it does what it did when it was
 * logged. */
static inline bool command_has(const struct command_ctx *ctx, enum feature feature)
{
    uint8_t version = ctx->logged_under != 0 ? ctx->logged_under : ctx->keyspace->cluster_version;
    return feature_is_on(version, feature);
}
