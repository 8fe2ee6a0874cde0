/*
 * index_catalog.h — the definitions of indexes in the catalog (search/definitions.h).
 *
 * Read next: cmd_index.c, request/front/index_sync.h (nodes without partition 0).
 */
#pragma once

#include "command/command.h"
#include "search/definitions.h"

/* As the command sees it.  With only ctx->keyspace: as this node's replica of partition 0 has it.
 * The words are valid until the next change of a key. */
MUST_USE bool index_catalog_find(const struct command_ctx *ctx, struct slice name,
                                 struct index_definition *out);

/* Whether FT.DROPINDEX or FT.DROP asks for the documents to be deleted, too. */
bool index_drop_deletes(const struct command *command, uint32_t argc, const struct slice *argv);
