/*
 * json_call.h — what the commands of documents share: a key, a path, and its matches.
 *
 * With a `$` path a command answers an array, with null for each match of the wrong type.  With a
 * legacy path a read answers for the first match, and a write for the last of the right type.
 *
 * Functions that return false have answered the error.
 */
#pragma once

#include "command/command.h"
#include "db/notify/notify.h"
#include "document/edit.h"
#include "document/path.h"
#include "types/json/json_value.h"

struct json_call {
    struct command_ctx *ctx;
    struct slice key, path_text;
    struct doc_path path;
    bool exists;
    bool is_open;    /* for writing */
    bool is_touched; /* it counts as a write even without edits, as in Redis */
    struct doc doc;
    struct doc_edits edits;
    struct buffer matches; /* struct doc_value */
    struct items value;
};

extern const char json_no_key[];

/* A command's steps grow with its arguments and documents: quickly up to DOCUMENT_STEPS_MAX, and
 * without an end by JSON_PASS_STEPS for each byte, which pay for a few passes over them.  So only a
 * path that multiplies its work runs out, and short commands on small documents are short. */
enum { JSON_PASS_STEPS = 16 };
struct json_budget {
    int64_t granted; /* of DOCUMENT_STEPS_MAX */
    int64_t left;
    bool is_0_5; /* DOCUMENT_STEPS_MAX is all that it gets */
};
struct json_budget json_budget_of(const struct command_ctx *ctx);
/* Adds the document's share, and gives it all that is left.  is_repeated: it has had its share. */
void json_budget_lend(struct json_budget *budget, struct doc *doc, bool is_repeated);

/* Of `count` keys that stand `stride` apart from argv[1] on: for each, the number of the first one
 * that is equal to it.  The caller frees the result. */
uint32_t *json_first_keys(const struct command_ctx *ctx, uint32_t count, uint32_t stride);

/* What compiling costs, in a command with any number of paths. */
static inline uint64_t json_path_steps(struct slice path)
{
    return 32 + 4 * path.size;
}

/* The allowance of each of many paths or keys: enough to find one value by names and indexes. */
static inline uint64_t json_lookup_steps(const struct doc_path *path)
{
    return path->is_singular ? 8192 : 0;
}

/* The path at argv[at], or the root if there is none. */
static inline struct slice json_path_at(const struct command_ctx *ctx, uint32_t at)
{
    return at < ctx->argc ? ctx->argv[at] : slice_from(".");
}

MUST_USE bool json_has_at_most(struct command_ctx *ctx, uint32_t argc);
/* doc_path_free must follow. */
MUST_USE bool json_compile(struct command_ctx *ctx, struct slice text, struct doc_path *out);
MUST_USE bool json_is_sound(struct command_ctx *ctx, const struct doc *doc);
/* "Path ... does not exist", and `otherwise` unless that is NULL. */
void json_reply_no_match(struct command_ctx *ctx, struct slice path, const char *otherwise);
void json_reply_wrong_type(struct command_ctx *ctx, enum doc_type expected,
                           const struct doc_value *found);
const char *json_type_name(const struct doc_value *value);

/* Opens the command's key, for writing if the command writes.  json_call_end must follow. */
MUST_USE bool json_call_begin(struct json_call *call, struct command_ctx *ctx, struct slice path);
/* Fails if the key is missing. */
MUST_USE bool json_call_select(struct json_call *call);
/* Applies the edits, closes the key, and sends the event if anything was edited. */
MUST_USE bool json_call_commit(struct json_call *call, enum key_event event);
void json_call_end(struct json_call *call);

static inline uint32_t json_match_count(const struct json_call *call)
{
    return (uint32_t)(call->matches.size / sizeof(struct doc_value));
}

static inline const struct doc_value *json_match(const struct json_call *call, uint32_t index)
{
    return (const struct doc_value *)call->matches.data + index;
}

/* An index that counts from the end if it is negative, moved into an array that is not empty. */
static inline uint32_t json_clamp(int64_t index, uint32_t length)
{
    index += index < 0 ? length : 0;
    return index < 0 ? 0 : index < length ? (uint32_t)index : length - 1;
}

/* A canonical number as an integer or a double. */
void json_reply_number(struct reply *reply, struct slice number);
