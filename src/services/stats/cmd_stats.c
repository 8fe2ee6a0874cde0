/*
 * cmd_stats.c — STATS: the main figures of figures.def and those of each command, as one map.
 */
#include "services/stats/figures.h"

static void reply_field_usec(struct reply *reply, const char *name, uint64_t nanoseconds)
{
    reply_field_double(reply, name, (double)nanoseconds / 1000);
}

static void commands_reply(struct reply *reply, const struct command_stats *all)
{
    uint32_t used = 0;
    for (uint32_t id = 0; id < command_rows(); id++) {
        used += all[id].calls > 0;
    }
    reply_text(reply, "commands");
    reply_map(reply, used);
    for (uint32_t id = 0; id < command_rows(); id++) {
        const struct command_stats *stats = &all[id];
        if (stats->calls == 0) {
            continue;
        }
        reply_text(reply, command_at(id)->full_name);
        reply_map(reply, 7);
        reply_field_integer(reply, "calls", stats->calls);
        reply_field_integer(reply, "failed", stats->failed);
        reply_field_integer(reply, "rejected", stats->rejected);
        reply_field_usec(reply, "usec_mean", stats->nanoseconds / stats->calls);
        reply_field_usec(reply, "usec_p50", command_stats_percentile(stats, 500));
        reply_field_usec(reply, "usec_p99", command_stats_percentile(stats, 990));
        reply_field_usec(reply, "usec_p999", command_stats_percentile(stats, 999));
    }
}

void stats_command(struct command_ctx *ctx)
{
    static const char *const maps[] = { "memory.", "tier.", "aof.", "snapshot." };
    struct reading now;
    reading_begin(&now, ctx->host, ctx, FACTS_ALL);
    figures_reply(&now, VIEW_STATS, "", /* more= */ 1 + ARRAY_COUNT(maps), ctx->reply);
    commands_reply(ctx->reply, ctx->host->meter->commands);
    for (uint32_t i = 0; i < ARRAY_COUNT(maps); i++) {
        reply_bulk(ctx->reply, slice_make(maps[i], strcspn(maps[i], ".")));
        figures_reply(&now, VIEW_STATS, maps[i], /* more= */ 0, ctx->reply);
    }
    reading_end(&now);
}
