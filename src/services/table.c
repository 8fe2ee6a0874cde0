/*
 * table.c — the table of all commands, and lookup in it by name or opcode.
 *
 * Lookup needs no index: for each name length the table is expanded into comparisons with
 * constants, and the compiler drops the rows of other lengths.  That leaves a handful of 64-bit
 * comparisons, with nothing to build at start and no mutable global state.
 *
 * Read next: table.def (the rows), db/db.h (how commands touch data).
 */
#include "services/table.h"

#include "base/assert.h"
#include "base/endian.h"
#include "command/store_option_key_lookup.h"
#include "types/common/noop_write_predicates.h"
#include "types/json/json_preparse.h"

#define COMMAND_ROWS "services/table.def"
#define no_prepare NULL

enum {
    /* The fast lookup holds a command name in two 64-bit words.  The few longer names take a slower
     * path. */
    COMMAND_NAME_BYTES_MAX = 16,
    /* All opcodes are less than this value. */
    COMMAND_OPCODE_END = 1024,
};

enum {
#define ROW(ID, NAME, RUN, PREPARE, ARITY, OPCODE, ...) OPCODE_##ID = (OPCODE),
#include "command/rows.def"
};
static_assert((int)OPCODE_watch == CALLS_WATCH_OPCODE,
              "multi_exec_encoding.c knows a condition by it");

const struct command_table command_table = { command_by_opcode, command_resolve };

enum { ROWS_COUNT = COMMANDS_COUNT + SUBCOMMANDS_COUNT };

/* A subcommand has at most one key, unless its flags say that it finds its keys by itself. */
#define SUBCOMMAND_SPREAD(FLAGS)                                                                   \
    (((FLAGS) & COMMAND_OTHER_KEYS) == 0 ? SPREAD_NONE                                             \
     : ((FLAGS) & COMMAND_WRITE) != 0    ? SPREAD_EFFECTS                                          \
                                         : SPREAD_READ)

/* The rows of all commands, followed by those of all subcommands.  An empty last row ends the
 * subcommand list of the last container command. */
static const struct command rows[ROWS_COUNT + 1] = {
#define ROW(ID, NAME, RUN, PREPARE, ARITY, OPCODE, FLAGS, SPREAD, FIRST, LAST, STEP, GROUP, SINCE, \
            COMPLEXITY, ARGUMENTS, SUMMARY, ...)                                                   \
    [COMMAND_ID_##ID] = { .name = (NAME),                                                          \
                          .full_name = (NAME),                                                     \
                          .run = (RUN),                                                            \
                          .prepare = (PREPARE),                                                    \
                          .arity = (ARITY),                                                        \
                          .opcode = (OPCODE),                                                      \
                          .flags = (FLAGS),                                                        \
                          .spread = (SPREAD),                                                      \
                          .first_key = (FIRST),                                                    \
                          .last_key = (LAST),                                                      \
                          .key_step = (STEP),                                                      \
                          .group = (GROUP),                                                        \
                          .since = (SINCE),                                                        \
                          .summary = (SUMMARY),                                                    \
                          .complexity = (COMPLEXITY),                                              \
                          .arguments = (ARGUMENTS),                                                \
                          .id = COMMAND_ID_##ID,                                                   \
                          .subcommands = &rows[COMMANDS_COUNT + SUBCOMMANDS_##ID],                 \
                          .table = &command_table,                                                 \
                          __VA_ARGS__ },
#define SUBCOMMAND(PARENT, NAME, RUN, ARITY, FLAGS, FIRST, LAST, STEP, SINCE, COMPLEXITY,          \
                   ARGUMENTS, SUMMARY)                                                             \
    [COMMANDS_COUNT + SUBCOMMAND_AT(PARENT, __LINE__)] = {                                         \
        .name = #NAME,                                                                             \
        .full_name = #PARENT "|" #NAME,                                                            \
        .parent = &rows[COMMAND_ID_##PARENT],                                                      \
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
        .table = &command_table,                                                                   \
        .id = COMMANDS_COUNT + SUBCOMMAND_AT(PARENT, __LINE__),                                    \
    },
#include "command/rows.def"
};

/* Maps an opcode to its command.  Commands without an opcode (0) get unused slots past
 * COMMAND_OPCODE_END, so only an opcode that is used twice fails to compile. */
static const struct command *const command_opcodes[COMMAND_OPCODE_END + COMMANDS_COUNT] = {
#define ROW(ID, NAME, RUN, PREPARE, ARITY, OPCODE, ...)                                            \
    [(OPCODE) != 0 ? (OPCODE) : COMMAND_OPCODE_END + COMMAND_ID_##ID] = &rows[COMMAND_ID_##ID],
#include "command/rows.def"
};

#define ROW(ID, NAME, RUN, PREPARE, ARITY, OPCODE, ...)                                            \
    static_assert(sizeof(NAME) - 1 >= 2, "lookup knows this length");                              \
    static_assert((OPCODE) < COMMAND_OPCODE_END, "raise COMMAND_OPCODE_END");
#include "command/rows.def"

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
    return &rows[id];
}

const struct command *command_by_opcode(uint64_t opcode)
{
    return opcode > 0 && opcode < COMMAND_OPCODE_END ? command_opcodes[opcode] : NULL;
}

/* ── lookup ──────────────────────────────────────────────────────────────────────────────────── */

/* Converts eight characters to lower case at once.  The high bit of each byte of `is_upper` is set
 * if that character is in A..Z. */
static inline uint64_t lower_word(uint64_t word)
{
    const uint64_t ones = 0x0101010101010101u;
    uint64_t low_bits = word & (0x7f * ones);
    uint64_t is_ge_a = low_bits + (0x80 - 'A') * ones;
    uint64_t is_gt_z = low_bits + (0x7f - 'Z') * ones;
    uint64_t is_upper = ~word & (is_ge_a ^ is_gt_z) & (0x80 * ones);
    return word | is_upper >> 2;
}

/* A command name as two 64-bit words, padded with zeros.  name_load fills it with overlapping
 * loads, because copying byte by byte would cost more than the whole lookup. */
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

/* Sixteen zeros that pad a command's name, so that the compiler can compute the name's two 64-bit
 * words as constants. */
#define NAME_ZEROS "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0"

/* Returns the command with this lower-case name, or NULL.  The function is inlined once for each
 * name length, so the rows of other lengths are compiled away.  Transaction commands come first,
 * because each pass over an EXEC's commands looks up WATCH. */
__attribute__((always_inline)) static inline const struct command *
lookup_of_size(struct name_words lower, size_t size)
{
#define ROW(ID, NAME, ...)                                                                         \
    if (sizeof(NAME) - 1 == size && lower.head == load_u64(NAME NAME_ZEROS) &&                     \
        lower.tail == load_u64(&(NAME NAME_ZEROS)[8])) {                                           \
        return &rows[COMMAND_ID_##ID];                                                             \
    }
    ROW(watch, "watch", 0)
    ROW(multi, "multi", 0)
    ROW(exec, "exec", 0)
#include "command/rows.def"
    return NULL;
}

/* Looks up a command whose name is too long for the fast lookup, such as GEORADIUSBYMEMBER.
 * Returns NULL if there is no such command. */
COLD static const struct command *lookup_long(struct slice name)
{
#define ROW(ID, NAME, ...)                                                                         \
    if (sizeof(NAME) - 1 > COMMAND_NAME_BYTES_MAX && slice_equal_nocase(name, NAME)) {             \
        return &rows[COMMAND_ID_##ID];                                                             \
    }
#include "command/rows.def"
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

const struct command *command_resolve(uint32_t argc, const struct slice *argv)
{
    const struct command *command = lookup(argv[0]);
    if (UNLIKELY(command != NULL && (command->flags & COMMAND_MOVABLE_KEYS) != 0)) {
        return command_without_store(command, argc, argv);
    }
    bool is_container = command != NULL && command->run == subcommand_command;
    return UNLIKELY(is_container) ? command_within(command, argc, argv) : command;
}
