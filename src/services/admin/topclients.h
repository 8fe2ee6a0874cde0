/*
 * topclients.h — TOPCLIENTS, which lists the busiest users and clients
 * (services/meter/busiest_clients.h).
 *
 * Without an ON clause, the caller's node sends TOPCLIENTS PART to all nodes, and merges their
 * replies (target_node_clause.h).
 */
#pragma once

#include "command/command.h"
#include "services/meter/busiest_clients.h"

struct host;

enum { TOPCLIENTS_PART_WORDS = 2 };
/* The arguments of TOPCLIENTS PART, which asks one node for its own figures. */
extern const struct slice topclients_part_words[TOPCLIENTS_PART_WORDS];

/* Parses the arguments of TOPCLIENTS into *out.  Returns false after replying with an error. */
[[nodiscard]] bool topclients_parse(struct command_ctx *ctx, struct busiest_query *out);
/* Appends this node's reply to TOPCLIENTS PART, in RESP3. */
void topclients_part_write(struct host *host, struct buffer *out);
