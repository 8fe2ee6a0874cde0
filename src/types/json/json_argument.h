/*
 * json_argument.h — parses the JSON texts among a command's arguments.
 *
 * The leader parses a long text in time slices before the command runs (db/preparsed_arguments.h),
 * and splits it into pages.  The pages form either a whole document, or a *graft*: a subtree that
 * is ready to be attached to a document.
 */
#pragma once

#include "command/command.h"
#include "document/document.h"
#include "document/parse.h"

/* The options that follow the value in JSON.SET: NX, XX and FPHA. */
struct json_set_options {
    bool only_new, only_existing;
    enum doc_width width;
    /* The error message if the options are invalid, or NULL. */
    const char *error;
};
struct json_set_options json_set_options_of(uint32_t argc, const struct slice *argv);

/* Parses argv[at] as JSON, or reuses its pre-parsed form.  Returns false after replying with an
 * error.  The caller must call doc_parsed_free in either case. */
[[nodiscard]] bool json_argument(struct command_ctx *ctx, uint32_t at, struct doc_parsed *out);
/* Returns the long JSON text argv[at] as a subtree that was parsed and split into document pages in
 * advance, for doc_edits.graft, or NULL if there is none. */
const struct doc_graft *json_argument_graft(const struct command_ctx *ctx, uint32_t at);
/* Replaces the whole document with argv[at], which json_argument has parsed into `parsed`.  This is
 * like doc_set, but shares pages that were built in advance. */
void json_argument_set(const struct command_ctx *ctx, uint32_t at, const struct doc_parsed *parsed,
                       struct doc *doc);
