/*
 * client_info_format.h — describes a connection for CLIENT LIST and ACL LOG, and validates the
 * names that a client gives itself.
 */
#pragma once

#include "command/args.h"
#include "network/server/server.h"

/* Returns true if a client or library name fits into a line of CLIENT LIST: it must be printable
 * and have no spaces. */
bool admin_client_text_ok(struct slice text);
/* Checks the characters and the length of a client name.  Returns false after replying with an
 * error. */
[[nodiscard]] bool admin_client_name_check(struct command_ctx *ctx, struct slice name);
void admin_client_name_set(struct conn_info *info, struct slice name);
bool admin_client_uses(const struct conn_info *info, const char *library);
/* Appends the letters that CLIENT LIST shows as `flags`. */
void admin_client_flags(struct buffer *out, const struct conn_info *info);
/* Appends the connection's line of CLIENT LIST.  The fields have Redis's names and order, because
 * tools parse them. */
void admin_client_describe(struct buffer *out, struct conn *conn, uint64_t now_ms);
