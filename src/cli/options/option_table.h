/*
 * option_table.h — the tables of options and tools, and what the files of options.h share.
 */
#pragma once

#include "base/compiler.h"
#include "cli/options/options.h"

#define TOOL(name) (1U << CLI_TOOL_##name)

enum { TOOLS = CLI_TOOL_HELP + 1 };

/* Sets of tools. */
enum : uint32_t {
    EVERY_TOOL = (1U << TOOLS) - 1,
    CONNECTING = EVERY_TOOL & ~(TOOL(CERTIFICATES) | TOOL(HELP)),
    REPLYING = TOOL(COMMAND) | TOOL(INPUT) | TOOL(EVAL),
    SCANNING = TOOL(SCAN) | TOOL(BIGKEYS) | TOOL(MEMKEYS) | TOOL(HOTKEYS),
    LOADING = TOOL(RESTORE) | TOOL(IMPORT),
};

enum option_id {
    OPTION_NONE,
#define OPTION(id, ...) OPTION_##id,
#include "cli/options/options.def"
#undef OPTION
    OPTIONS,
};

enum option_flag {
    /* It may stand before the word of any tool, so that an alias can hold it.  The tools' own
     * --help leaves it out. */
    COMMON = 1 << 0,
    /* It chooses the one tool that takes it. */
    CHOOSES = 1 << 1,
    /* It may be given again with another value.  The last one wins, unless they make a list. */
    REPEATS = 1 << 2,
    /* It names the server, and may be given again for work that only reads. */
    ADDRESS = 1 << 3,
    /* It decides which data is hit, so a command that deletes must not take it for an argument. */
    AIMS = 1 << 4,
    /* Its value is never quoted, and is overwritten in argv. */
    SECRET = 1 << 5,
    /* It describes the server that an import reads. */
    SOURCE = 1 << 6,
    /* It turns TLS on: for the source if it is of SOURCE. */
    TLS = 1 << 7,
    /* It has no hint, but takes a value behind an equals sign. */
    MAY_HAVE_VALUE = 1 << 8,
};

struct option_row {
    /* The names without their dashes.  One of them may be 0 or NULL. */
    char letter;
    const char *name;
    /* What stands for the value in --help, or NULL if it takes none.  The shell completes files
     * for "path". */
    const char *hint;
    /* Stores `text` in `field`, which is at `offset` in struct cli_options.  Returns NULL, or what
     * is wrong with the text.  An option that counts only by being given has no such function. */
    const char *(*read)(const struct option_row *row, const char *text, void *field);
    size_t offset;
    /* The range of a number.  An option without a value stores `least`. */
    uint64_t least, most;
    uint32_t tools, flags;
    /* The option without which it has no effect.  A tool that does not take that one needs none. */
    enum option_id needs;
    enum option_id excludes[3];
    /* The option that has its meaning in other tools. */
    enum option_id instead;
    /* The title of the section of --help that it begins, or NULL. */
    const char *heading;
    const char *help;
};

struct tool_row {
    /* Its word, or how a message names it. */
    const char *name;
    /* How many words it takes, beside the options. */
    uint32_t words_min, words_max;
    /* Of a tool with a word: what follows that, its line in the general --help, and the texts
     * above and below the options in its own. */
    const char *operands, *summary, *above, *below;
};

/* What the checks need to know of a command line beside its values. */
struct option_uses {
    struct {
        bool is_given, is_behind_tool, has_changed;
        /* The latest value, or NULL. */
        const char *text;
    } of[OPTIONS];
    /* Whether the command follows "--". */
    bool is_literal;
};

struct option_name {
    char text[32];
};

extern const struct option_row option_rows[OPTIONS];
extern const struct tool_row tool_rows[TOOLS];

static inline bool option_goes_with(enum option_id id, enum cli_tool tool)
{
    return (option_rows[id].tools >> tool & 1) != 0;
}

/* Returns the option that `word` spells out in full, as -p, --port or --port=1, or OPTION_NONE. */
enum option_id option_find(const char *word);
/* Returns the shortest name with its dashes. */
struct option_name option_name(enum option_id id);
/* Prints what is wrong with the command line, and which --help to read.  Always returns false. */
bool options_refuse(const struct cli_options *options, const char *format, ...) PRINTF(2, 3);
/* Returns true if the chosen tool uses all of the command line.  Otherwise it prints why not. */
[[nodiscard]] bool options_check(const struct cli_options *options, const struct option_uses *uses);
