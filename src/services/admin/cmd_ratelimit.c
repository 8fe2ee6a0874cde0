/*
 * cmd_ratelimit.c — RATELIMIT, which shows or sets how many requests a second clients may send
 * (request/front/rate_limits.h).
 *
 * The limits are options, so setting a limit here is the same as CONFIG SET, and CONFIG REWRITE
 * saves it.
 */
#include "base/text.h"
#include "services/admin/admin.h"

static const struct {
    const char *word, *option;
} limits[] = {
    { "connection", "rate-limit-connection" },
    { "address", "rate-limit-address" },
    { "node", "rate-limit-node" },
    { "user", "rate-limit-user" },
};

static void show(struct command_ctx *ctx)
{
    struct host_facts facts = host_facts(ctx->host, FACTS_AT_HAND);
    reply_map(ctx->reply, ARRAY_COUNT(limits) + 1);
    for (uint32_t i = 0; i < ARRAY_COUNT(limits); i++) {
        reply_field_integer(ctx->reply, limits[i].word,
                            admin_option_number(ctx->host, limits[i].option));
    }
    reply_field_integer(ctx->reply, "refused", facts.rate_refused);
}

/* RATELIMIT [CONNECTION | ADDRESS | USER | NODE requests-per-second] [ON <node-id | ALL>] */
void ratelimit_command(struct command_ctx *ctx)
{
    if (ctx->argc == 1) {
        show(ctx);
        return;
    }
    for (uint32_t i = 0; ctx->argc == 3 && i < ARRAY_COUNT(limits); i++) {
        if (args_is(ctx, 1, limits[i].word)) {
            struct slice pair[] = { slice_from(limits[i].option), ctx->argv[2] };
            struct buffer error = { 0 };
            if (ctx->host->options.set(ctx->host, pair, 2, &error) < 0) {
                buffer_append_byte(&error, '\0');
                reply_error(ctx->reply, error.data);
            } else {
                reply_ok(ctx->reply);
            }
            buffer_free(&error);
            return;
        }
    }
    (void)args_syntax_error(ctx);
}
