/*
 * json_command_helpers.h — code that the JSON commands share, to open a key, evaluate a path, and
 * limit the work done.
 *
 * With a `$` path a command replies with an array, which has null for each match of the wrong type.
 * With a legacy path, a read replies for the first match, and a write for the last match of the
 * right type.
 *
 * A function that returns false has already replied with an error.
 */
#pragma once

#include "command/command.h"
#include "db/notify/notify.h"
#include "document/edit.h"
#include "document/jsonpath.h"
#include "types/json/json_value.h"

struct json_call {
    struct command_ctx *ctx;
    struct slice key, path_text;
    struct doc_path path;
    bool exists;
    /* True while the key is open for writing, and so still needs db_items_end. */
    bool is_open;
    /* True if the command counts as a write even though it made no edits, as in Redis. */
    bool is_touched;
    struct doc doc;
    struct doc_edits edits;
    /* The matches of the path, as an array of struct doc_value. */
    struct buffer matches;
    struct items value;
};

extern const char json_no_key[];

/* A command's work budget, counted in steps, grows with its arguments and documents: quickly up to
 * DOCUMENT_STEPS_MAX, and without limit by JSON_PASS_STEPS per byte, which pays for a few passes
 * over them.  So only a path that multiplies its work runs out, and short commands on small
 * documents stay short. */
enum { JSON_PASS_STEPS = 16 };
struct json_budget {
    /* How much of the base work budget, DOCUMENT_STEPS_MAX, the command has been granted so far. */
    int64_t granted;
    int64_t left;
    /* True if the budget follows release 0.5, in which a command never gets more than
     * DOCUMENT_STEPS_MAX. */
    bool is_0_5;
};
struct json_budget json_budget_of(const struct command_ctx *ctx);
/* Raises the command's work budget according to the document's size, and lets the document use all
 * that remains of it.  `is_repeated` says that the command has already been granted JSON_PASS_STEPS
 * per byte of this document. */
void json_budget_assign(struct json_budget *budget, struct doc *doc, bool is_repeated);

/* Finds duplicates among the `count` keys that are `stride` apart from argv[1] on.  Returns an
 * array that gives, for each key, the number of its first occurrence.  The caller frees the
 * array. */
uint32_t *json_first_keys(const struct command_ctx *ctx, uint32_t count, uint32_t stride);

/* Returns the cost of compiling one path, in steps of the work budget, for commands that take any
 * number of paths. */
static inline uint64_t json_path_steps(struct slice path)
{
    return 32 + 4 * path.size;
}

/* Returns the extra work budget, in steps, that each of a command's many paths or keys gets.  It
 * suffices to find one value by names and indexes. */
static inline uint64_t json_lookup_steps(const struct doc_path *path)
{
    return path->is_singular ? 8192 : 0;
}

/* Returns the path argument argv[at], or the root path if the command has no such argument. */
static inline struct slice json_path_at(const struct command_ctx *ctx, uint32_t at)
{
    return at < ctx->argc ? ctx->argv[at] : slice_from(".");
}

[[nodiscard]] bool json_check_max_argc(struct command_ctx *ctx, uint32_t argc);
/* Compiles a JSON path.  Returns false after replying with an error.  The caller must call
 * doc_path_free in either case. */
[[nodiscard]] bool json_compile(struct command_ctx *ctx, struct slice text, struct doc_path *out);
[[nodiscard]] bool json_is_sound(struct command_ctx *ctx, const struct doc *doc);
/* Replies with the error "Path ... does not exist", followed by "or" and `otherwise` unless that is
 * NULL. */
void json_reply_no_match(struct command_ctx *ctx, struct slice path, const char *otherwise);
void json_reply_wrong_type(struct command_ctx *ctx, enum doc_type expected,
                           const struct doc_value *found);
const char *json_type_name(const struct doc_value *value);

/* Compiles the path and opens the command's key, for writing if the command is a write.  Returns
 * false after replying with an error.  The caller must call json_call_end in either case. */
[[nodiscard]] bool json_call_begin(struct json_call *call, struct command_ctx *ctx,
                                   struct slice path);
/* Collects the path's matches in call->matches.  Returns false after replying with an error, for
 * example if the key is missing. */
[[nodiscard]] bool json_call_select(struct json_call *call);
/* Applies the edits, closes the key, and raises the keyspace event if anything changed.  Returns
 * false after replying with an error. */
[[nodiscard]] bool json_call_commit(struct json_call *call, enum key_event event);
void json_call_end(struct json_call *call);

static inline uint32_t json_match_count(const struct json_call *call)
{
    return (uint32_t)(call->matches.size / sizeof(struct doc_value));
}

static inline const struct doc_value *json_match(const struct json_call *call, uint32_t index)
{
    return (const struct doc_value *)call->matches.data + index;
}

/* Converts an index, which counts from the end if negative, to the nearest valid index of a
 * non-empty array. */
static inline uint32_t json_clamp(int64_t index, uint32_t length)
{
    index += index < 0 ? length : 0;
    return index < 0 ? 0 : index < length ? (uint32_t)index : length - 1;
}

/* Writes a canonical JSON number to the reply, as an integer if it is one, and otherwise as a
 * double. */
void json_reply_number(struct reply *reply, struct slice number);
