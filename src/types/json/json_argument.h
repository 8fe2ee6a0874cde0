/*
 * json_argument.h — the JSON texts among a command's arguments.
 *
 * The leader parses a long one in slices before the command runs (db/preparsed.h), and cuts it
 * into pages: as a whole document, or as a graft for one.
 */
#pragma once

#include "command/command.h"
#include "document/document.h"
#include "document/parse.h"

/* What follows the value of JSON.SET. */
struct json_set_options {
    bool only_new, only_existing;
    enum doc_width width;
    const char *error; /* NULL: there is none */
};
struct json_set_options json_set_options_of(uint32_t argc, const struct slice *argv);

/* doc_parsed_free must follow.  False: the error was answered. */
MUST_USE bool json_argument(struct command_ctx *ctx, uint32_t at, struct doc_parsed *out);
/* For doc_edits.graft. */
const struct doc_graft *json_argument_graft(const struct command_ctx *ctx, uint32_t at);
/* As doc_set, with what json_argument has made of argv[at]. */
void json_argument_set(const struct command_ctx *ctx, uint32_t at, const struct doc_parsed *parsed,
                       struct doc *doc);
