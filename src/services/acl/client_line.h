/*
 * client_line.h — a connection as CLIENT LIST and ACL LOG describe it, and the names that it gives
 * itself.
 */
#pragma once

#include "base/compiler.h"
#include "command/args.h"
#include "network/server/server.h"

/* What a client says of itself must fit into a line of CLIENT LIST: printable and no spaces. */
bool admin_client_text_ok(struct slice text);
/* The same for its name; false when an error has been written. */
MUST_USE bool admin_client_name_check(struct command_ctx *ctx, struct slice name);
void admin_client_name_set(struct conn_info *info, struct slice name);
bool admin_client_uses(const struct conn_info *info, const char *library);
/* The letters that CLIENT LIST shows as `flags`. */
void admin_client_flags(struct buffer *out, const struct conn_info *info);
/* One line of CLIENT LIST, with Redis's names in Redis's order (tools parse it). */
void admin_client_describe(struct buffer *out, struct conn *conn, uint64_t now_ms);
