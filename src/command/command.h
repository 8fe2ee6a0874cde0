/*
 * command.h — what follows from the row of a command: its keys, its checks, its form in the log.
 *
 * The rows lie beside their functions, in commands.def of each folder; services/table.h has all.
 */
#pragma once

#include "db/db.h"

/* Every row points to it, so a layer below the table finds other rows from the one in hand. */
struct command_table {
    const struct command *(*by_opcode)(uint64_t opcode);
    const struct command *(*resolve)(uint32_t argc, const struct slice *argv);
};

command_fn subcommand_command, subcommand_help_command;

static inline bool command_needs_prepare(const struct command *command, uint32_t argc)
{
    return command->prepare != NULL &&
           ((command->flags & COMMAND_PREPARES_OPTIONS) == 0 || (int64_t)argc != -command->arity);
}

/* The n-th subcommand of a container, in order of the table; NULL just past the last, and for
 * others. */
const struct command *command_subcommand_at(const struct command *parent, uint32_t at);
const struct command *command_subcommand_lookup(const struct command *parent, struct slice name);
/* The command itself, or whose subcommand it is: what is typed first, and stands in the log. */
static inline const struct command *command_container(const struct command *command)
{
    return command->parent != NULL ? command->parent : command;
}
/* The subcommand that a request names; else the command itself. */
const struct command *command_within(const struct command *container, uint32_t argc,
                                     const struct slice *argv);
/* True for those that may change the cluster: what the meta group's leader may be asked for. */
bool command_may_propose(const struct command *command, const struct slice *argv, uint32_t argc);
enum { ON_WORDS = 2 };
/* Where a request's last words read `ON node` (services/admin/target_node_clause.h); 0: they do
 * not. */
uint32_t command_on_at(const struct command *command, uint32_t argc, const struct slice *argv);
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
/* True if this very request may follow the links in its keys' values (COMMAND_LINKS). */
bool command_follows_links(const struct command *command, uint32_t argc, const struct slice *argv);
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
[[nodiscard]] int command_prepare(struct command_ctx *ctx);
void command_reply_unknown(struct reply *reply, const struct slice *argv, uint32_t argc);
void command_reply_arity(struct reply *reply, const struct command *command);

/* For `prepare`, of reads too.  True: the feature is not on, and the error was answered. */
[[nodiscard]] bool command_lacks(struct command_ctx *ctx, enum feature feature);

/* A read that may stand in the log by itself (partition/logged_reads.h). */
static inline bool command_is_plain_read(const struct command *command)
{
    uint32_t others = COMMAND_WRITE | COMMAND_TRANSACTION | COMMAND_SCRIPT | COMMAND_BLOCKING |
                      COMMAND_KEYSPACE | COMMAND_OTHER_KEYS | COMMAND_NOMULTI;
    return (command->flags & (COMMAND_READ | others)) == COMMAND_READ && command->first_key == 1 &&
           command->opcode != 0;
}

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
bool command_decode(const struct command_table *table, struct slice body, struct command_args *args,
                    struct command_decoded *out);
void command_args_reserve(struct command_args *args, uint32_t count);
/* The first argument of such a body, which for most commands is the key; false: it has none. */
bool command_first_argument(struct slice body, struct slice *out);
