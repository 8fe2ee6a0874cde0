/*
 * script_caller.h — who sent a script, as an argument that travels with it.
 *
 * A script names its keys while it runs, perhaps on another node.  So where its request enters, it
 * gets one more argument (command_scope): the mark of its database, and behind that u8 size and
 * bytes of its tracker (push/tracking.h), and the name of its user.  Without a name the user may do
 * everything; without the argument the database is 0, too.  With FEATURE_CALLER_ADDRESS a zero byte
 * and the address of the client follow, for the audit trail.
 * A request whose last argument looks like one always gets its own, so no client can forge it.
 *
 * Read next: script/caller.h, which writes it.
 */
#pragma once

#include "command/command.h"

struct script_caller {
    uint32_t argc; /* that the client gave */
    uint32_t database;
    struct slice tracker, user, address;
};

struct script_caller script_caller_of(uint32_t argc, const struct slice *argv);
