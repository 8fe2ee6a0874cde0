/*
 * node_clock.c — see node_clock.h.
 */
#include "node/node_clock.h"

#include "io/log.h"
#include "node/node.h"

static void log_step(const struct node *node, bool has_time_moved)
{
    const struct shard *shard = &node->shard;
    const char *effect = shard->steps.last_ms < 0 ? "keys with an expiry live so much longer"
                                                  : "keys expire so much earlier";
    bool is_ignored = !has_time_moved && (shard->time.chosen.is_overruled || node->was_overruled);
    log_event(node->log, LOG_WARN, "clock_stepped", LOG_I64("by_ms", shard->steps.last_ms),
              LOG_U64("steps", shard->steps.count),
              LOG_STR("meaning", is_ignored ? "keys expire as before" : effect));
}

void node_clock_tick(struct node *node)
{
    const struct shard *shard = &node->shard;
    int64_t moved_ms = shard->steps.sum_ms - node->steps.sum_ms;
    bool is_overruled = shard->time.chosen.is_overruled;
    server_options(node->server)->wall_error_ms = shard_clock_error_ms(shard);
    if (UNLIKELY(moved_ms != 0)) {
        server_clock_stepped(node->server, moved_ms);
    }
    if (UNLIKELY(node->steps.count != shard->steps.count)) {
        log_step(node, moved_ms != 0);
    }
    if (UNLIKELY(is_overruled && !node->was_overruled)) {
        log_event(node->log, LOG_WARN, "clock_overruled",
                  LOG_I64("ahead_ms", shard_clock_error_ms(shard)),
                  LOG_STR("meaning", "the other members do not confirm this machine's clock, so "
                                     "keys do not expire by it; check NTP on every machine"));
    } else if (UNLIKELY(!is_overruled && node->was_overruled)) {
        log_event(node->log, LOG_INFO, "clock_accepted", LOG_I64("time_moved_ms", moved_ms));
    }
    node->steps = shard->steps;
    node->was_overruled = is_overruled;
}
