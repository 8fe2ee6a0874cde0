/*
 * cmd_slowlog.c — SLOWLOG: shows and empties the log of slow commands (slowlog.h).
 */
#include "base/text.h"
#include "services/admin/admin.h"

static void entry_reply(struct reply *reply, const struct slowlog_entry *entry);
static void parts_reply(struct reply *reply, const struct slowlog_entry *entry);

/* [count]: the newest first; -1 for all. */
static void entries_reply(struct command_ctx *ctx,
                          void (*one)(struct reply *reply, const struct slowlog_entry *entry))
{
    const struct slowlog *log = &ctx->host->meter->slowlog;
    int64_t wanted = 10;
    if (ctx->argc > 3) {
        (void)args_syntax_error(ctx);
        return;
    }
    if (ctx->argc == 3 && (!text_to_i64(ctx->argv[2], &wanted) || wanted < -1)) {
        reply_error(ctx->reply, "ERR count should be greater than or equal to -1");
        return;
    }
    uint32_t count = wanted == -1 || wanted > log->count ? log->count : (uint32_t)wanted;
    reply_array(ctx->reply, count);
    for (uint32_t age = 0; age < count; age++) {
        one(ctx->reply, slowlog_at(log, age));
    }
}

void slowlog_get_command(struct command_ctx *ctx)
{
    entries_reply(ctx, entry_reply);
}

/* Clients count the fields of an entry of SLOWLOG GET, so its parts have a subcommand. */
void slowlog_parts_command(struct command_ctx *ctx)
{
    entries_reply(ctx, parts_reply);
}

void slowlog_len_command(struct command_ctx *ctx)
{
    reply_integer(ctx->reply, ctx->host->meter->slowlog.count);
}

void slowlog_reset_command(struct command_ctx *ctx)
{
    slowlog_reset(&ctx->host->meter->slowlog);
    reply_ok(ctx->reply);
}

static void entry_reply(struct reply *reply, const struct slowlog_entry *entry)
{
    reply_array(reply, 6);
    reply_integer(reply, (int64_t)entry->id);
    reply_integer(reply, (int64_t)(entry->time_ms / 1000));
    reply_integer(reply, (int64_t)entry->usec);
    reply_array(reply, entry->args->argc);
    for (uint32_t i = 0; i < entry->args->argc; i++) {
        reply_bulk(reply, entry->args->argv[i]);
    }
    reply_text(reply, entry->address);
    reply_text(reply, entry->client_name);
}

/* What was not measured is null. */
static void parts_reply(struct reply *reply, const struct slowlog_entry *entry)
{
    reply_map(reply, 5 + REQUEST_PARTS);
    reply_field_integer(reply, "id", entry->id);
    reply_text(reply, "command");
    reply_bulk(reply, entry->args->argv[0]);
    reply_field_integer(reply, "usec", entry->usec);
    for (enum request_part part = 0; part < REQUEST_PARTS; part++) {
        reply_text(reply, request_part_name(part));
        if (entry->is_traced || entry->groups > 0 || part == PART_RUN) {
            reply_integer(reply, (int64_t)entry->parts_us[part]);
        } else {
            reply_null(reply);
        }
    }
    reply_field_integer(reply, "groups", entry->groups > 0 ? entry->groups : 1);
    reply_field_integer(reply, "others", entry->others);
}
