/*
 * metric_snapshot.h — a reading: the node's statistics at one point in time, from which the rows of
 * figures.def take their values.
 *
 * Some figures need a pass over all members or partitions.  Each such pass happens at most once
 * for a reading, when the first row asks for its result.
 */
#pragma once

#include "services/admin/redis_role_reporting.h"
#include "services/catalog/script_catalog.h"
#include "services/standby/standby.h"

struct reading {
    struct host *host;
    /* The context of the INFO or STATS command.  It is NULL for the metrics and the status page,
     * whose figures must not use it. */
    struct command_ctx *ctx;
    const struct server_stats *server;
    struct host_facts facts;
    /* The buffer for the text of the last figure that had to be formatted. */
    struct buffer text;

    /* The remaining fields are caches that the reading_* functions fill on demand.  `taken` has a
     * bit for each cache that is filled. */
    uint32_t taken;
    struct catalog_counts catalog;
    struct standby_record standby;
    struct host_moves moves;
    struct reading_members {
        uint32_t alive, suspect, dead, left, self_at;
        struct host_member self;
    } members;
    struct reading_share {
        uint64_t keys_held, keys_led;
    } share;
    struct reading_role {
        bool is_replica;
        struct master_address master;
        uint32_t followers;
    } role;
};

void reading_begin(struct reading *now, struct host *host, struct command_ctx *ctx,
                   enum facts_wanted wanted);
void reading_end(struct reading *now);

const struct kv_stats *reading_keys(struct reading *now);
const struct standby_record *reading_standby(struct reading *now);
const struct host_moves *reading_moves(struct reading *now);
const struct reading_members *reading_members(struct reading *now);
const struct reading_share *reading_share(struct reading *now);
/* reading_catalog and reading_role may be called only if now->ctx is set. */
const struct catalog_counts *reading_catalog(struct reading *now);
const struct reading_role *reading_role(struct reading *now);

struct reading_pause {
    uint64_t left_ms;
    /* What CLIENT PAUSE holds back, in the words of INFO. */
    const char *actions;
};
struct reading_pause reading_pause(const struct reading *now);

/* Returns how far `value` exceeds `base`, or 0. */
static inline uint64_t excess(uint64_t value, uint64_t base)
{
    return value > base ? value - base : 0;
}
