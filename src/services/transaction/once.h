/*
 * once.h — ONCE client seq command [arg ...]: how RESP says what JSON says with "client" and "seq".
 *
 * The pipeline takes the three words off and runs the rest as a numbered request, so that a client
 * may send it again until it is answered (storage/sessions/clients.h).
 */
#pragma once

#include "base/slice.h"
#include "command/command.h"

enum { ONCE_WORDS = 3 }; /* before the command */

enum once_fault {
    ONCE_FITS,
    ONCE_NO_NAME,
    ONCE_NO_NUMBER,
    ONCE_UNKNOWN_COMMAND,
    ONCE_NO_DATA, /* a command that is about no keys has nobody who would remember it */
};

struct once {
    struct slice client; /* borrowed from the arguments */
    uint64_t seq;
    const struct command *command;
};

/* `out` is whole after ONCE_FITS. */
enum once_fault once_parse(uint32_t argc, const struct slice *argv, struct once *out);
