/*
 * command.h — commands: one table, one function each, and the one way they touch data.
 *
 * command_table.def holds a row a command: name, function, arity, flags, where its keys are, its
 * group and documentation.  The same rows give dispatch, COMMAND and its subcommands, JSON names,
 * statistics and the check that every command has a spec test.
 *
 * A data command runs in one of three ways, and its function cannot tell which:
 *
 *   read     now, against what has been applied
 *   apply    a write: `prepare` checked it and made it deterministic, the log took it, and now it
 *            runs on every replica with the entry's time, seed and index
 *   effects  a conditional write over several partitions (RENAME a b): it runs once, on the leader,
 *            while no write is under way; its puts and deletes are collected and logged instead
 *
 * To make that true, data commands touch the keyspace only through the db_ functions below.
 */
#pragma once

#include "base/compiler.h"
#include "base/database.h"
#include "base/limits.h"
#include "base/slice.h"
#include "network/protocol/reply.h"
#include "services/admin/verify_report.h"
#include "storage/kv/keyspace.h"
#include "storage/values/items.h"

#include <stdbool.h>
#include <stdint.h>

struct arena;
struct conn;
struct host;
struct command_ctx;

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
    COMMAND_POPS = 1 << 23,   /* hands out a job: its answer must not be lost (forward.h) */
    COMMAND_SCRIPT = 1 << 29, /* runs a script: it has one more argument (script/caller.h) */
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

typedef void command_fn(struct command_ctx *ctx);
/* Checks arguments before anything is logged and rewrites relative and local things (EX 10 ->
 * PXAT ms).  Returns 0, or writes an error reply (or the whole reply: nothing to do) and returns
 * 1.  New arguments are put into ctx->prepared. */
typedef int command_prepare_fn(struct command_ctx *ctx);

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
    uint32_t first_subcommand; /* of a container: id; they follow each other */
};

static inline bool command_needs_prepare(const struct command *command, uint32_t argc)
{
    return command->prepare != NULL &&
           ((command->flags & COMMAND_PREPARES_OPTIONS) == 0 || (int64_t)argc != -command->arity);
}

uint32_t command_count(void); /* without subcommands */
uint32_t command_rows(void);  /* with them */
const struct command *command_at(uint32_t id);
/* The n-th subcommand of a container, in order of the table; NULL past the last, and for others. */
const struct command *command_subcommand_at(const struct command *parent, uint32_t at);
const struct command *command_subcommand_lookup(const struct command *parent, struct slice name);
/* The command itself, or whose subcommand it is: what is typed first, and stands in the log. */
static inline const struct command *command_container(const struct command *command)
{
    return command->parent != NULL ? command->parent : command;
}
/* Which row a request is about: of a container the subcommand's, when there is such a one; of SORT
 * and the like without STORE that of SORT_RO (command_store.h). */
const struct command *command_resolve(uint32_t argc, const struct slice *argv);
const struct command *command_within(const struct command *container, uint32_t argc,
                                     const struct slice *argv);
/* True for those that may change the cluster: what the meta group's leader may be asked for. */
bool command_may_propose(const struct command *command, const struct slice *argv, uint32_t argc);
/* True for those that may leave their answer to the root (command_wait). */
bool command_may_wait(const struct command *command, const struct slice *argv, uint32_t argc);
/* By name, any case; NULL when unknown. */
const struct command *command_lookup(struct slice name);
/* By opcode of the log; NULL when unknown. */
const struct command *command_by_opcode(uint64_t opcode);
/* True when argc fits. */
bool command_arity_ok(const struct command *command, uint32_t argc);
/* The arity fails only because the last key has no value.  Redis finds that when the command runs,
 * so it does not discard a transaction. */
bool command_lacks_value(const struct command *command, uint32_t argc);
/* A walk over a command's keys; zeroed it begins.  A key is argv[walk.at]. */
struct key_walk {
    uint32_t at, last, step;  /* of the run of keys that the walk is in */
    uint32_t position, inner; /* where the search for the next run goes on */
};
/* The next run of keys, in walk->at, last and step; false: there are no more. */
bool command_key_run(const struct command *command, uint32_t argc, const struct slice *argv,
                     struct key_walk *walk);
/* Where a command of movable keys is told how many they are (LMPOP 2 a b LEFT): behind those with
 * fixed places, or behind its script or timeout. */
static inline uint32_t command_count_at(const struct command *command)
{
    bool is_second = (command->flags & (COMMAND_SCRIPT | COMMAND_BLOCKING)) != 0;
    return is_second ? 2 : (uint32_t)command->last_key + 1;
}
/* What it is told; 0 when that is no number, or there are not so many arguments. */
uint32_t command_counted_keys(const struct command *command, uint32_t argc,
                              const struct slice *argv);
/* Moves on to the next key; false: there are no more. */
static inline bool command_key_next(const struct command *command, uint32_t argc,
                                    const struct slice *argv, struct key_walk *walk)
{
    if (walk->at < walk->last) {
        walk->at += walk->step;
        return true;
    }
    return command_key_run(command, argc, argv, walk);
}
/* What looks at all keys (COMMAND_KEYSPACE) is told its database by one more argument, which begins
 * with the mark; without it: database 0.  Returns how many arguments the client gave. */
static inline uint32_t command_scope(uint32_t argc, const struct slice *argv,
                                     uint32_t *out_database)
{
    bool is_there =
        argc > 1 && database_is_marked(argv[argc - 1]) && !database_is_catalog(argv[argc - 1]);
    *out_database = is_there ? database_of(argv[argc - 1]) : 0;
    return argc - is_there;
}
/* FLUSHDB on its way to a partition: whose keys go, and of which part of them (kv_clear_database);
 * "3/8" behind the mark is part 3 with 3 bits. */
struct flush_part {
    uint32_t database, part, bits;
};
bool command_flush_part(uint32_t argc, const struct slice *argv, struct flush_part *out);
/* Before the error that has kept a whole transaction from running. */
#define EXEC_DISCARDED "EXECABORT Transaction discarded because of: "
/* The first key; NULL when there is none. */
static inline const struct slice *command_first_key(const struct command *command, uint32_t argc,
                                                    const struct slice *argv)
{
    if (LIKELY(command->first_key == 1)) {
        return argc > 1 ? &argv[1] : NULL;
    }
    struct key_walk walk = { 0 };
    return command_key_run(command, argc, argv, &walk) ? &argv[walk.at] : NULL;
}
/* What this very request does: the row's flags, or those of all calls of an EXEC together. */
uint32_t command_effect(const struct command *command, uint32_t argc, const struct slice *argv);
/* False when the answer to a read may depend on keys that are not among its arguments. */
bool command_names_its_keys(const struct command *command, uint32_t argc, const struct slice *argv);

/* ── the one way from a name to running ──────────────────────────────────────────────────────────
 *
 *   command_lookup    which command is it?
 *   command_check     does it have the right arguments, as far as the table knows?
 *   command_prepare   the command's own checks; relative things become absolute
 *   run               a read now, a write from the log (or in effects mode)
 *
 * The pipeline takes each request this way, EXEC each of its calls, and a script what it calls. */

enum command_fault { COMMAND_FITS, COMMAND_BAD_ARITY, COMMAND_KEY_TOO_LONG, COMMAND_MALFORMED };
/* COMMAND_KEY_TOO_LONG: over KEY_BYTES_MAX without its database, which all that follows relies on.
 * COMMAND_MALFORMED: an EXEC, made by another node or read from the log, whose calls are none. */
enum command_fault command_check(const struct command *command, uint32_t argc,
                                 const struct slice *argv);
/* Redis's error for a fault. */
void command_reply_fault(struct reply *reply, const struct command *command,
                         enum command_fault fault);
/* After command_check.  Returns 1 when it has replied; else ctx->command, argc and argv are what is
 * to be run or logged (another command of the same spread, perhaps: SETEX -> SET).  They may lie in
 * *ctx, which must stay where it is, and in ctx->arena. */
MUST_USE int command_prepare(struct command_ctx *ctx);
void command_reply_unknown(struct reply *reply, const struct slice *argv, uint32_t argc);
void command_reply_arity(struct reply *reply, const struct command *command);

enum { COMMAND_PREPARED_MAX = 8 };

/* The client that has sent an admin command, perhaps to another node. */
struct command_caller {
    struct slice user, address;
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
                                 host->leads_cluster, and its answer is this one's */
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
/* For `prepare`, of reads too.  True: the feature is not on, and the error was answered. */
MUST_USE bool command_lacks(struct command_ctx *ctx, enum feature feature);

/* ── data access ─────────────────────────────────────────────────────────────────────────────── */

/* Keys and fields that expire by this time are gone. */
static inline uint64_t db_expired_ms(const struct command_ctx *ctx)
{
    return UNLIKELY(ctx->keeps_expired) ? 0 : ctx->now_ms;
}
/* An entry to read.  NULL when missing or expired.  Counts a hit or a miss in reads. */
const struct kv_entry *db_read(struct command_ctx *ctx, struct slice key);
/* The same without counting (writes looking at what was there). */
const struct kv_entry *db_peek(struct command_ctx *ctx, struct slice key);
/* The same, and a cache does not count it as a use (OBJECT). */
const struct kv_entry *db_look(const struct command_ctx *ctx, struct slice key);
/* As db_look, but it counts a hit or a miss (EXISTS, TTL). */
const struct kv_entry *db_ask(struct command_ctx *ctx, struct slice key);
/* Seconds since the key's entry was used on this node. */
uint64_t db_idle_s(const struct command_ctx *ctx, struct slice key, const struct kv_entry *entry);
/* The version that clients see of a key whose entry this is; 0 without one. */
uint64_t db_version(const struct command_ctx *ctx, struct slice key, const struct kv_entry *entry);
/* Likewise of the keys that are written from the log; else 0. */
uint64_t db_logged_version(const struct command_ctx *ctx);
/* Answers the version that the key gets from this write.  An overlay may not know it. */
bool db_knows_new_version(const struct command_ctx *ctx);
void db_reply_new_version(struct command_ctx *ctx, struct slice key);
void db_put(struct command_ctx *ctx, struct slice key, struct slice value, uint64_t expire_ms);
/* The same without an expiry, for a command that has not looked at the key: it is used. */
void db_replace(struct command_ctx *ctx, struct slice key, struct slice value);
void db_put_raw(struct command_ctx *ctx, struct slice key, struct slice value, uint64_t expire_ms);
/* Writes over part of a string, with zeros up to there; a missing one is empty.  The expiry stays.
 * The key holds no other type. */
void db_overwrite(struct command_ctx *ctx, struct slice key, size_t offset, struct slice part);
bool db_set_expiry(struct command_ctx *ctx, struct slice key, uint64_t expire_ms);
/* True when a live entry was removed. */
bool db_delete(struct command_ctx *ctx, struct slice key);
/* Removes everything a partition holds. */
void db_clear(struct command_ctx *ctx, uint32_t partition);
/* Removes all keys of one database. */
void db_clear_database(struct command_ctx *ctx, uint32_t database);

/* ── collections ─────────────────────────────────────────────────────────────────────────────── */

/* Whether an entry holds this type, or is none.  False: WRONGTYPE was answered. */
MUST_USE bool db_has_type(struct command_ctx *ctx, const struct kv_entry *entry, enum kv_type type);
/* The same of the target of a move, which does not matter if there is no source.  Neither key has
 * to be here (overlay/remote.h). */
MUST_USE bool db_may_move(struct command_ctx *ctx, struct slice from, struct slice to,
                          enum kv_type type);
/* The text of a string, an empty one when there is no entry.  False: WRONGTYPE was answered. */
MUST_USE bool db_text(struct command_ctx *ctx, const struct kv_entry *entry,
                      struct kv_scratch *scratch, struct slice *out_text);
/* The same for a command that needs its size, or a part of it (kv_entry_check_part). */
MUST_USE bool db_text_unchecked(struct command_ctx *ctx, const struct kv_entry *entry,
                                struct kv_scratch *scratch, struct slice *out_text);
/* Opens the collection under a key for reading, an empty one when the key is missing.  False: the
 * key holds another type, and WRONGTYPE was answered.  Counts a hit or a miss.  Valid until the
 * next change of a key. */
MUST_USE bool db_items(struct command_ctx *ctx, struct slice key, enum kv_type type,
                       struct items *out_items);
/* The same for changing it.  db_items_end must follow; one at a time may be open. */
MUST_USE bool db_items_edit(struct command_ctx *ctx, struct slice key, enum kv_type type,
                            struct items *out_items);
/* An empty one, which replaces whatever the key holds when it ends (SINTERSTORE, RESTORE). */
void db_items_new(struct command_ctx *ctx, struct slice key, enum kv_type type,
                  struct items *out_items);
/* Writes what was changed under the key; an empty collection removes the key.  The expiry stays
 * (db_items_new: none; set items->expire_ms before). */
void db_items_end(struct command_ctx *ctx, struct slice key, struct items *items);
/* Puts what an entry holds under another key, or under its own with another expiry. */
void db_put_copy(struct command_ctx *ctx, struct slice key, const struct kv_entry *from,
                 uint64_t expire_ms);
/* Gives the entry of the key `from` another key. */
void db_move(struct command_ctx *ctx, struct slice from, struct slice to,
             const struct kv_entry *entry);

/* ── the log form of a write ─────────────────────────────────────────────────────────────────── */

/* Upper bound of command_encode's output. */
size_t command_encode_max(uint32_t argc, const struct slice *argv);
/* ENTRY_COMMAND body: varint opcode, varint argc - 1, then each argument but the name. Returns the
 * size. */
size_t command_encode(const struct command *command, uint32_t argc, const struct slice *argv,
                      char *to);
struct command_decoded {
    const struct command *command;
    uint32_t argc;      /* argv[0] is the command's name */
    struct slice *argv; /* borrowed: from `room` or grown into *heap */
};
/* Decodes an ENTRY_COMMAND body; false when malformed or the opcode is unknown.  Arguments borrow
 * from `body`.  `args` is a scratch array kept by the caller (grows). */
struct command_args {
    struct slice *argv;
    uint32_t capacity;
};
bool command_decode(struct slice body, struct command_args *args, struct command_decoded *out);
void command_args_reserve(struct command_args *args, uint32_t count);
/* The first argument of such a body, which for most commands is the key; false: it has none. */
bool command_first_argument(struct slice body, struct slice *out);
