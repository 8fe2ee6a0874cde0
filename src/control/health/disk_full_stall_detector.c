/*
 * disk_full_stall_detector.c — see disk_full_stall_detector.h.
 */
#include "control/health/disk_full_stall_detector.h"

#include "base/assert.h"
#include "base/compare.h"
#include "config/config.h"
#include "control/cluster.h"
#include "control/health/liveness.h"
#include "control/health/replica_alerts.h"
#include "io/log.h"
#include "partition/disk_tier/tier.h"
#include "partition/shard.h"
#include "replication/consensus.h"

enum {
    /* A disk counts as stalled after this many election timeouts, which is longer than the slowest
     * sync of a healthy disk. */
    STALL_TIMEOUTS = 6,
    /* The shortest wait that counts as a disk stall, for very short election timeouts. */
    STALL_MS_MIN = 1000,
    /* The extra lag that the log is allowed with `appendfsync everysec`. */
    EVERYSEC_MS = 1000,
    /* A full disk counts as healthy again after it has had free space for this long. */
    WELL_FULL_MS = 2000,
    /* A stalled disk counts as healthy again only after this long, because it is likely to stall
     * again. */
    WELL_STALLED_MS = 10000,
};

const char *disk_state_name(enum disk_state state)
{
    static const char *const names[DISK_STATES] = { "OK", "FULL", "STALLED" };
    return names[state];
}

static uint64_t stall_ms(const struct cluster *cluster)
{
    uint64_t limit_ms = STALL_TIMEOUTS * (uint64_t)cluster->consensus->options.election_timeout_ms;
    limit_ms = limit_ms < STALL_MS_MIN ? STALL_MS_MIN : limit_ms;
    return cluster->config->appendfsync == AOF_SYNC_EVERYSEC ? limit_ms + EVERYSEC_MS : limit_ms;
}

/* Returns how long writes to the append-only log have waited for the disk, not counting time in
 * which the event loop was blocked. */
static uint64_t waited_ms(struct cluster *cluster)
{
    struct disk_watch *disk = &cluster->disk;
    struct aof_stats stats = aof_stats(cluster->shard->aof);
    bool may_lag = cluster->config->appendfsync == AOF_SYNC_NO;
    uint64_t durable = may_lag ? stats.written_sequence : stats.synced_sequence;
    uint64_t now_ms = cluster->consensus->now_ms - disk->away_ms;
    if (durable != disk->durable || durable >= stats.next_sequence) {
        disk->durable = durable;
        disk->moved_ms = now_ms;
    }
    return now_ms > disk->moved_ms ? now_ms - disk->moved_ms : 0;
}

/* Returns how long the oldest pending read of a value that is only on disk has waited.  Log entries
 * that need the value are not applied meanwhile, so an idle log could hide the stall. */
static uint64_t read_waited_ms(struct cluster *cluster, uint64_t away_before_ms)
{
    struct disk_watch *disk = &cluster->disk;
    const struct tier *tier = cluster->shard->tier;
    uint64_t now_ns = cluster->consensus->now_ms * 1000000, began_ns = now_ns;
    for (uint32_t i = 0; tier != NULL && i < tier->reads.count; i++) {
        const struct cold_read *read = tier->reads.slots[i].read;
        if (!cold_read_is_done(read)) {
            began_ns = min_u64(began_ns, cold_read_began_ns(read));
        }
    }
    if (began_ns != disk->read_began_ns) {
        disk->read_began_ns = began_ns;
        disk->read_away_ms = away_before_ms;
    }
    uint64_t age_ms = (now_ns - began_ns) / 1000000;
    return age_ms - min_u64(age_ms, disk->away_ms - disk->read_away_ms);
}

static void state_log(const struct cluster *cluster, enum disk_state before, uint64_t for_ms)
{
    enum disk_state state = cluster->disk.state;
    if (state == DISK_STALLED) {
        log_event(cluster->log, LOG_ERROR, "disk_stalled", LOG_U64("ms", for_ms),
                  LOG_STR("meaning",
                          "writes to the log, or reads, do not come back: others lead instead"));
    } else if (before == DISK_STALLED) {
        log_event(cluster->log, LOG_INFO, "disk_moves");
    } /* A full disk is not logged here, because the node logs that elsewhere. */
}

enum disk_state disk_state_of(const struct cluster *cluster, uint64_t node)
{
    if (cluster->trouble == NULL || node == cluster->consensus->options.node) {
        return cluster->disk.state;
    }
    const struct trouble_word *word = trouble_report(cluster->trouble, node);
    return word != NULL ? word->disk : DISK_OK;
}

/* Lists the other members that are down or have a bad disk.  Leaders use the list to decide whether
 * to accept writes (replication/disk_full_write_policy.h). */
static void note_unfit_members(struct cluster *cluster)
{
    struct disks *disks = &cluster->consensus->disks;
    disks->is_own_full = cluster->disk.state == DISK_FULL;
    disks->unfit_count = 0;
    for (uint32_t i = 0; i < cluster->members.count; i++) {
        uint64_t node = cluster->members.items[i].number;
        enum disk_state state = disk_state_of(cluster, node);
        if (node != cluster->consensus->options.node &&
            (state != DISK_OK || liveness_of(cluster, node) != NODE_ALIVE)) {
            ASSERT(disks->unfit_count < MEMBERS_MAX);
            disks->unfit[disks->unfit_count++] = (struct unfit_member){ node, state == DISK_FULL };
        }
    }
}

void disk_watch_step(struct cluster *cluster, uint64_t late_ms)
{
    struct disk_watch *disk = &cluster->disk;
    uint64_t now_ms = cluster->consensus->now_ms;
    uint64_t busy_ms = cluster->consensus->timing.busy_ms;
    uint64_t away_before_ms = disk->away_ms;
    disk->away_ms += max_u64(late_ms, busy_ms - disk->busy_ms);
    disk->busy_ms = busy_ms;
    uint64_t for_ms = max_u64(waited_ms(cluster), read_waited_ms(cluster, away_before_ms));
    enum disk_state before = disk->state;
    /* A node without its directory holds its log back itself. */
    if (for_ms >= stall_ms(cluster) && cluster->shard->files != FILES_DISPLACED) {
        disk->state = DISK_STALLED;
        disk->well_ms = now_ms + WELL_STALLED_MS;
    } else if (aof_is_full(cluster->shard->aof) || tier_refuses_writes(cluster->shard->tier) ||
               cluster->shard->files != FILES_KEPT) {
        disk->state = DISK_FULL;
        disk->well_ms = now_ms + WELL_FULL_MS;
    } else if (now_ms >= disk->well_ms) {
        disk->state = DISK_OK;
        cluster->consensus->disks.wait_until_ms = 0;
    }
    note_unfit_members(cluster);
    if (disk->state != before) {
        state_log(cluster, before, for_ms);
        trouble_hurry(cluster->trouble);
    }
}
