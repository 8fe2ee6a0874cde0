/*
 * command_docs.h — the documentation of a command as COMMAND DOCS shows it.
 */
#pragma once

#include "services/admin/admin.h"

/* One map; that of a container holds its subcommands. */
void docs_reply_command(struct reply *reply, const struct command *command);
