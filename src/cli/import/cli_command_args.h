/*
 * cli_command_args.h — extracts the arguments of a command that a server has written to an AOF or
 * sent to a replica.
 */
#pragma once

#include "client/cli_resp.h"

struct cli_command_args {
    /* The command's arguments, which point into the parsed reply.  The array is owned by this
     * struct, and has room for two more. */
    struct slice *at;
    uint32_t count, capacity;
};

/* Fills `words` with the arguments of a parsed RESP command.  Returns false unless `reply` is a
 * non-empty array of bulk strings. */
[[nodiscard]] bool cli_command_args_take(struct cli_command_args *words,
                                         const struct cli_reply *reply);
void cli_command_args_free(struct cli_command_args *words);

/* Returns true if `word` is in the space-separated list `names`, ignoring case. */
bool cli_word_is_one_of(struct slice word, const char *names);
