/*
 * cli_trouble.h — when a tool that keeps trying says why it is stuck.
 *
 * Its last line always names a cause that still holds, and its log gets no line for each try.  The
 * cause is what follows the first colon: nodes are tried in turn, and new files have new names.
 * Pure: time is a parameter.
 */
#pragma once

#include "base/buffer.h"

#include <stdbool.h>
#include <stdint.h>

enum {
    CLI_TROUBLE_CAUSES = 8,
    CLI_TROUBLE_PAST_MS = 15000, /* a cause that was not met for so long is over */
    CLI_TROUBLE_REPEAT_MS = 60000,
};

/* Zeroed there is none. */
struct cli_trouble {
    struct cli_cause {
        uint64_t hash, until_ms;
    } causes[CLI_TROUBLE_CAUSES];
    uint32_t said; /* the cause of the last line */
    uint64_t repeat_ms;
};

/* For each failure, as "subject: cause".  True: it is to be said. */
bool cli_trouble_is_news(struct cli_trouble *trouble, struct slice why, uint64_t now_ms);
/* The work goes on.  True: something had been said, so this is to be said too. */
bool cli_trouble_end(struct cli_trouble *trouble);
