/*
 * table.h — the table of all commands (table.def): their ids, their functions, and lookup.
 *
 * The same rows give dispatch, COMMAND and its subcommands, JSON names, statistics and the check
 * that every command has a spec test.
 */
#pragma once

#include "command/multi_exec_encoding.h"

#define COMMAND_ROWS "services/table.def"

/* A command's place in the table: COMMAND_ID_get ... */
enum command_id {
#define ROW(ID, ...) COMMAND_ID_##ID,
#include "command/rows.def"
    COMMANDS_COUNT
};

/* Subcommands are numbered in the order of the table, and named by their parent and their line. */
#define SUBCOMMAND_PASTE(PARENT, LINE) SUBCOMMAND_##PARENT##_##LINE
#define SUBCOMMAND_AT(PARENT, LINE) SUBCOMMAND_PASTE(PARENT, LINE)
enum {
/* How many there are before the command: where its own begin.  It takes no number itself. */
#define ROW(ID, ...) SUBCOMMANDS_##ID, SUBCOMMANDS_BEFORE_##ID = SUBCOMMANDS_##ID - 1,
#define SUBCOMMAND(PARENT, ...) SUBCOMMAND_AT(PARENT, __LINE__),
#include "command/rows.def"
    SUBCOMMANDS_COUNT
};

#define ROW(ID, NAME, RUN, PREPARE, ...)                                                           \
    command_fn RUN;                                                                                \
    command_prepare_fn PREPARE;
#define SUBCOMMAND(PARENT, NAME, RUN, ...) command_fn RUN;
#include "command/rows.def"
#undef COMMAND_ROWS

extern const struct command_table command_table;

uint32_t command_count(void); /* without subcommands */
uint32_t command_rows(void);  /* with them */
const struct command *command_at(uint32_t id);
/* By name, any case; NULL when unknown. */
const struct command *command_lookup(struct slice name);
/* By opcode of the log; NULL when unknown. */
const struct command *command_by_opcode(uint64_t opcode);
/* Which row a request is about: of a container the subcommand's, when there is such a one; of SORT
 * and the like without STORE that of SORT_RO (store_option_key_lookup.h). */
const struct command *command_resolve(uint32_t argc, const struct slice *argv);

[[nodiscard]] static inline bool calls_next(uint32_t argc, const struct slice *argv, uint32_t *at,
                                            struct call *out)
{
    return *at < argc && calls_read(&command_table, argc, argv, at, out);
}
