/*
 * client_arguments.h — parses the arguments of CLIENT KILL, PAUSE and UNBLOCK.
 *
 * Each function returns false after replying with an error.
 */
#pragma once

#include "network/server/server.h"
#include "services/admin/client_filter.h"

/* Returns true for CLIENT KILL ip:port, which answers OK or an error instead of a count. */
static inline bool client_kill_is_by_address(const struct command_ctx *ctx)
{
    return ctx->argc == 3;
}
[[nodiscard]] bool client_kill_parse(struct command_ctx *ctx, struct client_filter *out);

struct client_pause {
    uint64_t timeout_ms;
    bool writes_only;
};
[[nodiscard]] bool client_pause_parse(struct command_ctx *ctx, struct client_pause *out);

struct client_unblock {
    int64_t id;
    enum conn_interruption why;
};
[[nodiscard]] bool client_unblock_parse(struct command_ctx *ctx, struct client_unblock *out);
