/*
 * index_catalog.h — the definitions of indexes in the catalog (search/definitions.h).
 *
 * Read next: cmd_index.c, request/front/index_sync.h (nodes without partition 0).
 */
#pragma once

#include "command/command.h"
#include "search/definitions.h"

/* As the command sees it.  With only ctx->keyspace: as this node's replica of partition 0 has it.
 * The words are valid until the next change of a key; there are none for an unknown name. */
struct index_definition index_catalog_get(const struct command_ctx *ctx, struct slice name);
/* Likewise, but an alias stands for its index. */
MUST_USE bool index_catalog_find(const struct command_ctx *ctx, struct slice name,
                                 struct index_definition *out);
/* Likewise, parsed.  The caller frees it.  If it is NULL, the error is the reply. */
struct search_schema *index_catalog_schema(const struct command_ctx *ctx, struct slice name);

struct index_counts {
    uint32_t indexes, aliases;
};
struct index_counts index_catalog_counts(const struct command_ctx *ctx);

/* Whether there is room for so many bytes of words.  False: the error is the reply. */
MUST_USE bool index_catalog_admits(struct command_ctx *ctx, size_t bytes, size_t replaced_bytes);
/* The words must not point into the catalog. */
void index_catalog_set(struct command_ctx *ctx, struct index_definition definition);
/* With its aliases. */
void index_catalog_drop(struct command_ctx *ctx, struct index_definition index);

/* A drop that takes several steps must not hit a later index of the same name.  So nodes send
 * `FT.DROPINDEX name ID id`, which refuses any other id with this error.  Id 0 only asks for it.
 * Likewise `FT.ALTER name ID id SCHEMA ...`, once the user's rights are checked. */
extern const char index_replaced[];
/* Whether FT.DROPINDEX or FT.DROP has one of the forms that are meant for clients. */
bool index_drop_is_public(const struct command *command, uint32_t argc, const struct slice *argv);
/* Whether FT.DROPINDEX or FT.DROP asks for the documents to be deleted, too. */
bool index_drop_deletes(const struct command *command, uint32_t argc, const struct slice *argv);
