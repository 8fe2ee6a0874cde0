/*
 * topclients.h — TOPCLIENTS: the busiest users and clients (services/meter/busiest.h).
 *
 * Without an ON clause, the caller's node sends TOPCLIENTS PART to all of them, and joins their
 * replies (on_nodes.h).
 */
#pragma once

#include "command/command.h"
#include "services/meter/busiest.h"

struct host;

enum { TOPCLIENTS_PART_WORDS = 2 };
/* This is the command that asks a node for its part. */
extern const struct slice topclients_part_words[TOPCLIENTS_PART_WORDS];

/* False: an error was written. */
MUST_USE bool topclients_parse(struct command_ctx *ctx, struct busiest_query *out);
/* Appends this node's reply to TOPCLIENTS PART, in RESP3. */
void topclients_part_write(struct host *host, struct buffer *out);
