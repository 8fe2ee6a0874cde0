/*
 * command_specs.h — what COMMAND says of a command's keys, and how a client asks several nodes.
 */
#pragma once

#include "network/protocol/reply.h"
#include "services/acl/categories.h"
#include "services/table.h"

/* Where the keys are and what is done with them, as Redis's key specifications. */
void command_key_specs_reply(struct reply *reply, const struct command_view *view);
/* What these arguments do with their nth key, from 0: RO, RW, OW, RM and so on. */
void command_key_flags_reply(struct reply *reply, const struct command_view *view, uint32_t nth,
                             const struct slice *argv, uint32_t argc);
/* What a user's patterns have to allow for it: ACL_KEY_READ, ACL_KEY_WRITE, both, or just one of
 * them (0).  argv may be NULL unless it varies with the arguments. */
uint8_t command_key_needs(const struct command *command, uint32_t nth, const struct slice *argv,
                          uint32_t argc);
static inline bool command_key_needs_vary(const struct command *command)
{
    return command->id == COMMAND_ID_set || command->id == COMMAND_ID_bitfield;
}
/* For clients of the slot port: which nodes to ask, and what to make of their answers. */
void command_tips_reply(struct reply *reply, const struct command_view *view);
