/*
 * caller.h — who sent a script, as an argument that travels with it.
 *
 * A script names its keys while it runs, perhaps on another node.  So where its request enters, it
 * gets one more argument (command_scope): the mark of its database, and behind that u8 size and
 * bytes of its tracker (push/tracking.h), and the name of its user.  Without a name the user may do
 * everything; without the argument the database is 0, too.
 * A request whose last argument looks like one always gets its own, so no client can forge it.
 */
#pragma once

#include "command/command.h"

struct script_caller {
    uint32_t argc; /* that the client gave */
    uint32_t database;
    struct slice tracker, user;
};

static inline struct script_caller script_caller_of(uint32_t argc, const struct slice *argv)
{
    struct script_caller caller = { .argc = 0 };
    caller.argc = command_scope(argc, argv, &caller.database);
    struct slice rest = caller.argc < argc ? database_bare(argv[caller.argc]) : slice_from("");
    if (rest.size > 0) {
        size_t size = (uint8_t)rest.data[0] < rest.size ? (uint8_t)rest.data[0] : 0;
        caller.tracker = slice_make(rest.data + 1, size);
        caller.user = slice_make(rest.data + 1 + size, rest.size - 1 - size);
    }
    return caller;
}
