/*
 * index_catalog.h — reads and changes the definitions of search indexes in the catalog
 * (search/index_definitions.h).
 *
 * Read next: cmd_index.c, request/front/search_index_sync.h (nodes without partition 0).
 */
#pragma once

#include "command/command.h"
#include "search/index_definitions.h"

/* Returns the definition of the named index or alias, which is empty for an unknown name, and valid
 * until the next change of a key.  If only ctx->keyspace is set, it reads this node's replica of
 * partition 0. */
struct index_definition index_catalog_get(const struct command_ctx *ctx, struct slice name);
/* Finds the definition of the named index, resolving an alias.  Returns false if there is no such
 * index. */
[[nodiscard]] bool index_catalog_find(const struct command_ctx *ctx, struct slice name,
                                      struct index_definition *out);
/* Returns the parsed schema of the named index or alias, which the caller frees.  Returns NULL
 * after replying with an error. */
struct search_schema *index_catalog_schema(const struct command_ctx *ctx, struct slice name);

struct index_counts {
    uint32_t indexes, aliases;
};
struct index_counts index_catalog_counts(const struct command_ctx *ctx);

/* Returns true if the limits on stored index definitions allow one of `bytes` that replaces one of
 * `replaced_bytes`.  Otherwise replies with an error. */
[[nodiscard]] bool index_catalog_admits(struct command_ctx *ctx, size_t bytes,
                                        size_t replaced_bytes);
/* Stores the definition of an index or alias.  `definition.packed` must not point into the stored
 * definitions. */
void index_catalog_set(struct command_ctx *ctx, struct index_definition definition);
/* Removes the stored definitions of a search index and of its aliases. */
void index_catalog_drop(struct command_ctx *ctx, struct index_definition index);

/* The error for a command that names an index by an outdated id.  Nodes send `FT.DROPINDEX name ID
 * id`, so that a drop in several steps cannot hit a later index of the same name; id 0 only asks
 * for the id.  They also send `FT.ALTER name ID id SCHEMA ...` after checking the user's
 * permissions. */
extern const char index_replaced[];
/* Returns true if FT.DROPINDEX or FT.DROP has a form that is meant for clients, and not the
 * internal form with an id. */
bool index_drop_is_public(const struct command *command, uint32_t argc, const struct slice *argv);
/* Returns true if the command is an FT.DROPINDEX or FT.DROP that also deletes the index's
 * documents. */
bool index_drop_deletes(const struct command *command, uint32_t argc, const struct slice *argv);
