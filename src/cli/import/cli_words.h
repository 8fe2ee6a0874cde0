/*
 * cli_words.h — a command that a server has written, into a file or to a replica.
 */
#pragma once

#include "base/compiler.h"
#include "client/cli_resp.h"

struct cli_words {
    struct slice *at; /* owned, with room for two more; they point into the reply */
    uint32_t count, capacity;
};

/* False: it is no command. */
MUST_USE bool cli_words_take(struct cli_words *words, const struct cli_reply *reply);
void cli_words_free(struct cli_words *words);

/* In any case of its letters.  The names have spaces between them. */
bool cli_word_is_one_of(struct slice word, const char *names);
