/*
 * cli_error_throttle.h — rate-limits the error messages of a tool that keeps retrying.
 *
 * The last line printed always names a cause that still applies, but not every attempt prints a
 * line.  Only the text after the first colon counts as the cause, because the subject before it
 * varies: nodes are tried in turn, and new files have new names.  The module reads no clock; the
 * time is a parameter.
 */
#pragma once

#include "base/buffer.h"

#include <stdint.h>

enum {
    CLI_ERROR_THROTTLE_CAUSES = 8,
    /* An error cause that has not recurred for this long counts as resolved. */
    CLI_ERROR_THROTTLE_PAST_MS = 15000,
    CLI_ERROR_THROTTLE_REPEAT_MS = 60000,
};

/* The recently seen causes of errors.  A zeroed struct means that there is no error. */
struct cli_error_throttle {
    struct cli_cause {
        uint64_t hash, until_ms;
    } causes[CLI_ERROR_THROTTLE_CAUSES];
    /* The index in `causes` of the cause that was printed last. */
    uint32_t said;
    uint64_t repeat_ms;
};

/* Records a failure, given as "subject: cause".  Returns true if the caller should print it. */
bool cli_error_throttle_should_print(struct cli_error_throttle *throttle, struct slice why,
                                     uint64_t now_ms);
/* Records that the work succeeds again.  Returns true if an error had been printed, so that the
 * caller should report the recovery too. */
bool cli_error_throttle_end(struct cli_error_throttle *throttle);
