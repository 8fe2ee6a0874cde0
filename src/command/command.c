/*
 * command.c — the table itself, and finding rows in it.
 *
 * Lookup needs no index: for each length of name the table is expanded into comparisons with
 * constants, and the compiler drops the rows of other lengths.  What is left is a handful of
 * word-wide compares, with nothing to build at start and nothing global to change.
 *
 * Read next: command_table.def (the rows), db.c (how commands touch data).
 */
#include "command/command.h"

#include "base/assert.h"
#include "base/endian.h"
#include "base/mutant.h"
#include "base/text.h"
#include "command/calls.h"
#include "command/command_store.h"
#include "command/stream_keys.h"
#include "services/admin/on_nodes.h"
#include "services/table.h"

#include <stdio.h>

enum {
    COMMAND_NAME_BYTES_MAX = 16, /* lookup holds a name in two words; longer ones are few */
    SUBCOMMAND_NAME_BYTES_MAX = 32,
    COMMAND_OPCODE_END = 1024,    /* opcodes are below this */
    UNKNOWN_ARGS_BYTES_MAX = 128, /* of the arguments quoted in "unknown command" (Redis) */
};

enum { ROWS_COUNT = COMMANDS_COUNT + SUBCOMMANDS_COUNT };

/* A subcommand has at most one key, unless its flags say that it finds its keys by itself. */
#define SUBCOMMAND_SPREAD(FLAGS)                                                                   \
    (((FLAGS)&COMMAND_OTHER_KEYS) == 0 ? SPREAD_NONE                                               \
     : ((FLAGS)&COMMAND_WRITE) != 0    ? SPREAD_EFFECTS                                            \
                                       : SPREAD_READ)

static const struct command command_table[ROWS_COUNT] = {
#define COMMAND(NAME, RUN, PREPARE, ARITY, OPCODE, FLAGS, SPREAD, FIRST, LAST, STEP, GROUP, SINCE, \
                COMPLEXITY, ARGUMENTS, SUMMARY)                                                    \
    [COMMAND_ID_##NAME] = {                                                                        \
        .name = #NAME,                                                                             \
        .full_name = #NAME,                                                                        \
        .run = (RUN),                                                                              \
        .prepare = (PREPARE),                                                                      \
        .arity = (ARITY),                                                                          \
        .opcode = (OPCODE),                                                                        \
        .flags = (FLAGS),                                                                          \
        .spread = (SPREAD),                                                                        \
        .first_key = (FIRST),                                                                      \
        .last_key = (LAST),                                                                        \
        .key_step = (STEP),                                                                        \
        .group = (GROUP),                                                                          \
        .since = (SINCE),                                                                          \
        .summary = (SUMMARY),                                                                      \
        .complexity = (COMPLEXITY),                                                                \
        .arguments = (ARGUMENTS),                                                                  \
        .id = COMMAND_ID_##NAME,                                                                   \
        .first_subcommand = COMMANDS_COUNT + SUBCOMMANDS_##NAME,                                   \
    },
#define SUBCOMMAND(PARENT, NAME, RUN, ARITY, FLAGS, FIRST, LAST, STEP, SINCE, COMPLEXITY,          \
                   ARGUMENTS, SUMMARY)                                                             \
    [COMMANDS_COUNT + SUBCOMMAND_AT(__LINE__)] = {                                                 \
        .name = #NAME,                                                                             \
        .full_name = #PARENT "|" #NAME,                                                            \
        .parent = &command_table[COMMAND_ID_##PARENT],                                             \
        .run = (RUN),                                                                              \
        .arity = (ARITY),                                                                          \
        .flags = (FLAGS),                                                                          \
        .spread = SUBCOMMAND_SPREAD(FLAGS),                                                        \
        .first_key = (FIRST),                                                                      \
        .last_key = (LAST),                                                                        \
        .key_step = (STEP),                                                                        \
        .since = (SINCE),                                                                          \
        .summary = (SUMMARY),                                                                      \
        .complexity = (COMPLEXITY),                                                                \
        .arguments = (ARGUMENTS),                                                                  \
        .id = COMMANDS_COUNT + SUBCOMMAND_AT(__LINE__),                                            \
    },
#include "services/table.def"
#undef COMMAND
#undef SUBCOMMAND
};

/* Rows without an opcode (0) are parked behind the end; an opcode used twice does not compile. */
static const struct command *const command_opcodes[COMMAND_OPCODE_END + COMMANDS_COUNT] = {
#define COMMAND(NAME, RUN, PREPARE, ARITY, OPCODE, ...)                                            \
    [(OPCODE) != 0 ? (OPCODE) : COMMAND_OPCODE_END + COMMAND_ID_##NAME] =                          \
        &command_table[COMMAND_ID_##NAME],
#define SUBCOMMAND(...)
#include "services/table.def"
#undef COMMAND
#undef SUBCOMMAND
};

#define COMMAND(NAME, RUN, PREPARE, ARITY, OPCODE, ...)                                            \
    _Static_assert(sizeof(#NAME) - 1 >= 2, "lookup knows this length");                            \
    _Static_assert((OPCODE) < COMMAND_OPCODE_END, "raise COMMAND_OPCODE_END");
#define SUBCOMMAND(...)
#include "services/table.def"
#undef COMMAND
#undef SUBCOMMAND

uint32_t command_count(void)
{
    return COMMANDS_COUNT;
}

uint32_t command_rows(void)
{
    return ROWS_COUNT;
}

const struct command *command_at(uint32_t id)
{
    ASSERT(id < ROWS_COUNT);
    return &command_table[id];
}

const struct command *command_by_opcode(uint64_t opcode)
{
    return opcode > 0 && opcode < COMMAND_OPCODE_END ? command_opcodes[opcode] : NULL;
}

/* ── lookup ──────────────────────────────────────────────────────────────────────────────────── */

/* Lower-cases eight characters at once: the high bit of each byte of `is_upper` says A..Z. */
static inline uint64_t lower_word(uint64_t word)
{
    const uint64_t ones = 0x0101010101010101u;
    uint64_t low_bits = word & (0x7f * ones);
    uint64_t is_ge_a = low_bits + (0x80 - 'A') * ones;
    uint64_t is_gt_z = low_bits + (0x7f - 'Z') * ones;
    uint64_t is_upper = ~word & (is_ge_a ^ is_gt_z) & (0x80 * ones);
    return word | is_upper >> 2;
}

/* A name as two words, zero behind its end.  Reads the bytes in overlapping words: copying them one
 * by one and loading a word from the copy would cost more than the whole lookup. */
struct name_words {
    uint64_t head;
    uint64_t tail;
};

static inline struct name_words name_load(struct slice name)
{
    ASSERT(name.size >= 2 && name.size <= COMMAND_NAME_BYTES_MAX);
    const char *at = name.data;
    size_t size = name.size;
    if (size >= 8) {
        uint64_t last = load_u64(at + size - 8);
        return (struct name_words){ load_u64(at), size == 8 ? 0 : last >> 8 * (16 - size) };
    }
    uint64_t head = size >= 4 ? load_u32(at) : load_u16(at);
    uint64_t last = size >= 4 ? load_u32(at + size - 4) : load_u16(at + size - 2);
    return (struct name_words){ head | last << 8 * (size - (size >= 4 ? 4 : 2)), 0 };
}

/* Sixteen zeros behind a row's name: its words are constants that the compiler computes. */
#define NAME_ZEROS "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0"

/* Inlined once for each length, where the rows of other lengths vanish. */
__attribute__((always_inline)) static inline const struct command *
lookup_of_size(struct name_words lower, size_t size)
{
#define COMMAND(NAME, ...)                                                                         \
    if (sizeof(#NAME) - 1 == size && lower.head == load_u64(#NAME NAME_ZEROS) &&                   \
        lower.tail == load_u64(&(#NAME NAME_ZEROS)[8])) {                                          \
        return &command_table[COMMAND_ID_##NAME];                                                  \
    }
#define SUBCOMMAND(...)
#include "services/table.def"
#undef COMMAND
#undef SUBCOMMAND
    return NULL;
}

/* georadiusbymember */
COLD static const struct command *lookup_long(struct slice name)
{
#define COMMAND(NAME, ...)                                                                         \
    if (sizeof(#NAME) - 1 > COMMAND_NAME_BYTES_MAX && slice_equal_nocase(name, #NAME)) {           \
        return &command_table[COMMAND_ID_##NAME];                                                  \
    }
#define SUBCOMMAND(...)
#include "services/table.def"
#undef COMMAND
#undef SUBCOMMAND
    return NULL;
}

static inline const struct command *lookup(struct slice name)
{
    if (UNLIKELY(name.size < 2 || name.size > COMMAND_NAME_BYTES_MAX)) {
        return name.size < 2 ? NULL : lookup_long(name);
    }
    struct name_words words = name_load(name);
    words.head = lower_word(words.head);
    words.tail = lower_word(words.tail);
    switch (name.size) {
    case 3:
        return lookup_of_size(words, 3);
    case 4:
        return lookup_of_size(words, 4);
    case 5:
        return lookup_of_size(words, 5);
    case 6:
        return lookup_of_size(words, 6);
    case 7:
        return lookup_of_size(words, 7);
    case 8:
        return lookup_of_size(words, 8);
    default:
        return lookup_of_size(words, name.size);
    }
}

const struct command *command_lookup(struct slice name)
{
    return lookup(name);
}

/* ── arity, keys ─────────────────────────────────────────────────────────────────────────────── */

static bool arity_fits(int arity, uint32_t argc)
{
    return arity >= 0 ? argc == (uint32_t)arity : argc >= (uint32_t)-arity;
}

/* The client's arguments are counted, not what names the database or the node. */
static uint32_t typed_argc(const struct command *command, uint32_t argc, const struct slice *argv)
{
    if (UNLIKELY((command->flags & COMMAND_FOR_NODES) != 0)) {
        return on_clause_at(command, argc, argv) != 0 ? argc - ON_WORDS : argc;
    }
    uint32_t database = 0;
    bool may_have_scope = (command->flags & (COMMAND_KEYSPACE | COMMAND_SCRIPT)) != 0;
    return LIKELY(!may_have_scope) ? argc : command_scope(argc, argv, &database);
}

static bool key_fits(struct slice key)
{
    return LIKELY(key.size <= KEY_BYTES_MAX) || database_bare(key).size <= KEY_BYTES_MAX;
}

bool command_arity_ok(const struct command *command, uint32_t argc)
{
    if (!arity_fits(command->arity, argc)) {
        return false;
    }
    if (LIKELY(command->key_step <= 1)) {
        return true;
    }
    uint32_t first = (uint32_t)command->first_key;
    uint32_t step = (uint32_t)command->key_step;
    return (argc - first) % step == 0; /* MSET: a value for each key */
}

bool command_lacks_value(const struct command *command, uint32_t argc)
{
    return arity_fits(command->arity, argc) && !command_arity_ok(command, argc);
}

/* Keys in the places that the row names. */
static bool fixed_key_run(const struct command *command, uint32_t argc, struct key_walk *walk)
{
    if (walk->position != 0 || command->first_key <= 0 || (uint32_t)command->first_key >= argc) {
        return false;
    }
    ASSERT(command->key_step > 0);
    int64_t last = command->last_key >= 0 ? command->last_key : (int64_t)argc + command->last_key;
    if (last >= argc) {
        last = (int64_t)argc - 1;
    }
    if (last < command->first_key) { /* BLPOP without its timeout, before the arity is checked */
        return false;
    }
    uint32_t first = (uint32_t)command->first_key;
    uint32_t step = (uint32_t)command->key_step;
    walk->at = first;
    walk->last = (uint32_t)last - (step > 1 ? ((uint32_t)last - first) % step : 0);
    walk->step = step;
    walk->position = 1;
    return true;
}

/* From one counted key to the next: those of MSETEX have values. */
static uint32_t counted_step(const struct command *command)
{
    return command->id == COMMAND_ID_msetex ? 2 : 1;
}

uint32_t command_counted_keys(const struct command *command, uint32_t argc,
                              const struct slice *argv)
{
    uint32_t at = command_count_at(command);
    uint64_t count = 0;
    bool is_count = at < argc && text_to_u64(argv[at], &count) &&
                    count <= (argc - at - 1) / counted_step(command);
    return is_count ? (uint32_t)count : 0;
}

/* What is wrong with a count the command says itself, and has to get there: then one word is a key
 * all the same. */
static bool counted_key_run(const struct command *command, uint32_t argc, const struct slice *argv,
                            struct key_walk *walk)
{
    enum { BEGIN, COUNTED, END };
    if (walk->position == BEGIN && fixed_key_run(command, argc, walk)) {
        return true; /* which moved on to COUNTED */
    }
    uint32_t first = command_count_at(command) + 1;
    if (walk->position == END || first >= argc) {
        return false;
    }
    uint32_t count = command_counted_keys(command, argc, argv);
    walk->at = first;
    walk->step = counted_step(command);
    walk->last = count == 0 ? first : first + (count - 1) * walk->step;
    walk->position = END;
    return true;
}

/* EVAL script count key ...  Unlike the others, a script may have no keys. */
static bool script_key_run(uint32_t argc, const struct slice *argv, struct key_walk *walk)
{
    enum { FIRST_KEY_AT = 3 };
    uint64_t count = 0;
    if (walk->position != 0 || argc <= FIRST_KEY_AT ||
        !text_to_u64(argv[FIRST_KEY_AT - 1], &count) || count == 0 || count > argc - FIRST_KEY_AT) {
        return false;
    }
    walk->at = FIRST_KEY_AT;
    walk->step = 1;
    walk->last = FIRST_KEY_AT + (uint32_t)count - 1;
    walk->position = 1;
    return true;
}

bool command_key_run(const struct command *command, uint32_t argc, const struct slice *argv,
                     struct key_walk *walk)
{
    if (LIKELY((command->flags & COMMAND_MOVABLE_KEYS) == 0)) {
        return fixed_key_run(command, argc, walk);
    }
    if ((command->flags & COMMAND_SCRIPT) != 0) {
        return script_key_run(argc, argv, walk);
    }
    if (command->id == COMMAND_ID_exec) {
        return exec_key_run(argc, argv, walk);
    }
    if (command_reads_streams(command)) {
        return stream_key_run(argc, argv, walk);
    }
    return command_may_store(command) ? stored_key_run(command, argc, argv, walk)
                                      : counted_key_run(command, argc, argv, walk);
}

/* ── from a name to running ──────────────────────────────────────────────────────────────────── */

uint32_t command_effect(const struct command *command, uint32_t argc, const struct slice *argv)
{
    if (LIKELY((command->flags & COMMAND_MOVABLE_KEYS) == 0)) {
        return command->flags;
    }
    if (command->id == COMMAND_ID_exec) {
        return exec_effect(argc, argv);
    }
    bool leaves =
        (command->flags & COMMAND_SCRIPT) != 0 || sort_reach(command, argc, argv) == SORT_ANY_SLOT;
    return command->flags | (leaves ? (uint32_t)COMMAND_OTHER_KEYS : 0);
}

static bool calls_name_their_keys(uint32_t argc, const struct slice *argv)
{
    bool do_all = true;
    struct call call;
    for (uint32_t at = 1; do_all && calls_next(argc, argv, &at, &call);) {
        do_all = call.command == NULL ||
                 call.command->id == COMMAND_ID_exec /* it does not run */ ||
                 command_names_its_keys(call.command, call.argc, call.argv);
    }
    return do_all;
}

bool command_names_its_keys(const struct command *command, uint32_t argc, const struct slice *argv)
{
    if (command->id == COMMAND_ID_exec) {
        return calls_name_their_keys(argc, argv);
    }
    return (command_effect(command, argc, argv) & (COMMAND_KEYSPACE | COMMAND_SCRIPT)) == 0 &&
           (sort_reach(command, argc, argv) == SORT_NAMED_KEYS || MUTANT(MUT_PATTERNS_UNSEEN));
}

__attribute__((noinline)) static enum command_fault
check_any(const struct command *command, uint32_t argc, const struct slice *argv)
{
    if (UNLIKELY(!command_arity_ok(command, typed_argc(command, argc, argv)))) {
        return COMMAND_BAD_ARITY;
    }
    if (UNLIKELY(command->id == COMMAND_ID_exec) && !exec_is_sound(argc, argv)) {
        return COMMAND_MALFORMED;
    }
    for (struct key_walk walk = { 0 }; command_key_next(command, argc, argv, &walk);) {
        if (UNLIKELY(!key_fits(argv[walk.at]))) {
            return COMMAND_KEY_TOO_LONG;
        }
    }
    return COMMAND_FITS;
}

enum command_fault command_check(const struct command *command, uint32_t argc,
                                 const struct slice *argv)
{
    bool is_usual = command->last_key == 1 &&
                    (command->flags & (COMMAND_MOVABLE_KEYS | COMMAND_KEYSPACE)) == 0 &&
                    command_arity_ok(command, argc) && argv[1].size <= KEY_BYTES_MAX;
    return LIKELY(is_usual) ? COMMAND_FITS : check_any(command, argc, argv);
}

int command_prepare(struct command_ctx *ctx)
{
    ctx->prepared.argc = 0;
    if (ctx->command->prepare == NULL) {
        return 0;
    }
    if (ctx->command->prepare(ctx) != 0) {
        return 1;
    }
    if (ctx->prepared.argc > 0) {
        ctx->argv = ctx->prepared.args;
        ctx->argc = ctx->prepared.argc;
    }
    return 0;
}

/* ── error replies ───────────────────────────────────────────────────────────────────────────── */

void command_reply_unknown(struct reply *reply, const struct slice *argv, uint32_t argc)
{
    ASSERT(argc > 0);
    char args[UNKNOWN_ARGS_BYTES_MAX + 8];
    size_t size = 0;
    args[0] = '\0';
    for (uint32_t i = 1; i < argc && size < UNKNOWN_ARGS_BYTES_MAX; i++) {
        size_t room = UNKNOWN_ARGS_BYTES_MAX - size;
        size_t take = argv[i].size < room ? argv[i].size : room;
        int wrote = snprintf(args + size, sizeof(args) - size, "'%.*s' ", (int)take,
                             take > 0 ? argv[i].data : "");
        ASSERT(wrote > 0);
        size += (size_t)wrote;
    }
    size_t name_size =
        argv[0].size < UNKNOWN_ARGS_BYTES_MAX ? argv[0].size : UNKNOWN_ARGS_BYTES_MAX;
    reply_errorf(reply, "ERR unknown command '%.*s', with args beginning with: %s", (int)name_size,
                 name_size > 0 ? argv[0].data : "", args);
}

void command_reply_fault(struct reply *reply, const struct command *command,
                         enum command_fault fault)
{
    switch (fault) {
    case COMMAND_BAD_ARITY:
        command_reply_arity(reply, command);
        return;
    case COMMAND_KEY_TOO_LONG:
        reply_errorf(reply, "ERR key exceeds maximum allowed size (%d bytes)", KEY_BYTES_MAX);
        return;
    case COMMAND_MALFORMED:
        reply_error(reply, "ERR the calls of a transaction are each the number of words, then the "
                           "words of a command that may stand there");
        return;
    case COMMAND_FITS:
        break;
    }
    UNREACHABLE();
}

bool command_lacks(struct command_ctx *ctx, enum feature feature)
{
    ASSERT(feature < FEATURES_COUNT); /* every opcode has its row */
    /* Otherwise the request would have been forwarded to a release that misreads it. */
    ASSERT(feature_rows[feature].version <= VERSION_ALL_REQUESTS);
    if (command_has(ctx, feature)) {
        return false;
    }
    const struct feature_row *row = &feature_rows[feature];
    const char *advice = ctx->keyspace->upgrade_advice;
    ctx->is_too_new = true;
    reply_errorf(ctx->reply,
                 "ERR %s needs cluster version " VERSION_FORMAT
                 ", and the cluster is at " VERSION_FORMAT ": %s",
                 row->what, row->version, ctx->keyspace->cluster_version,
                 advice != NULL ? advice : "run CLUSTER UPGRADE");
    return true;
}

void command_reply_arity(struct reply *reply, const struct command *command)
{
    reply_errorf(reply, "ERR wrong number of arguments for '%s' command", command->full_name);
}

/* ── containers ──────────────────────────────────────────────────────────────────────────────── */

const struct command *command_subcommand_at(const struct command *parent, uint32_t at)
{
    uint32_t id = parent->first_subcommand + at;
    bool is_one = parent->parent == NULL && id < ROWS_COUNT && command_table[id].parent == parent;
    return is_one ? &command_table[id] : NULL;
}

const struct command *command_subcommand_lookup(const struct command *parent, struct slice name)
{
    for (uint32_t at = 0;; at++) {
        const struct command *row = command_subcommand_at(parent, at);
        if (row == NULL || slice_equal_nocase(name, row->name)) {
            return row;
        }
    }
}

const struct command *command_within(const struct command *container, uint32_t argc,
                                     const struct slice *argv)
{
    if (LIKELY(container->run != subcommand_command || argc < 2)) {
        return container;
    }
    const struct command *found = command_subcommand_lookup(container, argv[1]);
    return found != NULL ? found : container; /* whose function says that it is unknown */
}

const struct command *command_resolve(uint32_t argc, const struct slice *argv)
{
    const struct command *command = lookup(argv[0]);
    if (UNLIKELY(command != NULL && (command->flags & COMMAND_MOVABLE_KEYS) != 0)) {
        return command_without_store(command, argc, argv);
    }
    bool is_container = command != NULL && command->run == subcommand_command;
    return UNLIKELY(is_container) ? command_within(command, argc, argv) : command;
}

/* Writes a name in capitals, as Redis quotes a container; returns `to`. */
static const char *name_upper(const char *name, char to[SUBCOMMAND_NAME_BYTES_MAX + 1])
{
    size_t size = strlen(name);
    ASSERT(size <= SUBCOMMAND_NAME_BYTES_MAX);
    for (size_t i = 0; i <= size; i++) {
        to[i] = (char)(name[i] >= 'a' && name[i] <= 'z' ? name[i] - 'a' + 'A' : name[i]);
    }
    return to;
}

static bool has_flag(const struct command *command, const struct slice *argv, uint32_t argc,
                     uint32_t flag)
{
    return (command_within(command, argc, argv)->flags & flag) != 0;
}

bool command_may_propose(const struct command *command, const struct slice *argv, uint32_t argc)
{
    return has_flag(command, argv, argc, COMMAND_PROPOSES);
}

bool command_may_wait(const struct command *command, const struct slice *argv, uint32_t argc)
{
    return has_flag(command, argv, argc, COMMAND_BLOCKING | COMMAND_PROPOSES) ||
           on_is_named(command, argc, argv);
}

/* Of a container: runs the subcommand.  Requests that name one that there is come to its own row at
 * once (command_resolve), unless the container has a function of its own, which calls this. */
void subcommand_command(struct command_ctx *ctx)
{
    ASSERT(ctx->argc >= 2);
    struct slice name = ctx->argv[1];
    const struct command *found = command_subcommand_lookup(ctx->command, name);
    if (found == NULL) {
        char upper[SUBCOMMAND_NAME_BYTES_MAX + 1];
        size_t size = name.size < UNKNOWN_ARGS_BYTES_MAX ? name.size : UNKNOWN_ARGS_BYTES_MAX;
        reply_errorf(ctx->reply, "ERR unknown subcommand '%.*s'. Try %s HELP.", (int)size,
                     size > 0 ? name.data : "", name_upper(ctx->command->name, upper));
        return;
    }
    if (!arity_fits(found->arity, ctx->argc)) {
        command_reply_arity(ctx->reply, found);
        return;
    }
    ctx->command = found;
    found->run(ctx);
}

/* Two lines a subcommand, laid out as Redis lays out its help. */
void subcommand_help_command(struct command_ctx *ctx)
{
    const struct command *container = command_container(ctx->command);
    uint32_t count = 0;
    while (command_subcommand_at(container, count) != NULL) {
        count++;
    }
    char upper[SUBCOMMAND_NAME_BYTES_MAX + 1];
    char line[512];
    reply_array(ctx->reply, 1 + 2 * count);
    (void)snprintf(line, sizeof(line),
                   "%s <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
                   name_upper(container->name, upper));
    reply_status(ctx->reply, line);
    const struct command *row = NULL;
    for (uint32_t i = 0; (row = command_subcommand_at(container, i)) != NULL; i++) {
        (void)snprintf(line, sizeof(line), "%s%s%s", name_upper(row->name, upper),
                       row->arguments[0] != '\0' ? " " : "", row->arguments);
        reply_status(ctx->reply, line);
        (void)snprintf(line, sizeof(line), "    %s", row->summary);
        reply_status(ctx->reply, line);
    }
}
