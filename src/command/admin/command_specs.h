/*
 * command_specs.h — what COMMAND says of a command's keys, and how a client asks several nodes.
 */
#pragma once

#include "command/command_acl.h"
#include "network/protocol/reply.h"

/* Where the keys are and what is done with them, as Redis's key specifications. */
void command_key_specs_reply(struct reply *reply, const struct command_view *view);
/* What these arguments do with their nth key, from 0: RO, RW, OW, RM and so on. */
void command_key_flags_reply(struct reply *reply, const struct command_view *view, uint32_t nth,
                             const struct slice *argv, uint32_t argc);
/* For clients of the slot port: which nodes to ask, and what to make of their answers. */
void command_tips_reply(struct reply *reply, const struct command_view *view);
