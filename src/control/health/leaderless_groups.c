/*
 * leaderless_groups.c — see leaderless_groups.h.  Times are on Raft's clock (consensus->now_ms).
 */
#include "control/health/leaderless_groups.h"

#include "base/mem.h"
#include "cluster/raft/quorum.h"
#include "control/cluster.h"
#include "control/health/liveness.h"
#include "control/health/notice.h"
#include "io/io.h"
#include "io/log.h"
#include "replication/consensus.h"

#include <stdio.h>

enum {
    LOOK_MS = 1000,
    /* A group without a leader for this long has no majority, since an election would have finished
     * by then. */
    LEADERLESS_MS = 3000,
    /* A member that can admit a copy has done so by then. */
    ADMISSION_MS = 5000,
    NAMES_BYTES = 256,
};

struct leaderless {
    /* The earliest time for the next check. */
    uint64_t look_ms;
    struct notice majority, lost_disks, copies;
    /* The start time of the loss of majority that was last logged. */
    uint64_t logged_since_ms;
    /* The time since which each group has had no leader, or 0.  Indexed like
     * consensus->replicas. */
    uint64_t since_ms[];
};

struct leaderless *leaderless_new(uint32_t replicas)
{
    return mem_zalloc(sizeof(struct leaderless) + replicas * sizeof(uint64_t));
}

void leaderless_free(struct leaderless *leaderless)
{
    mem_free(leaderless);
}

void leaderless_regroup(struct cluster *cluster)
{
    memset(cluster->leaderless->since_ms, 0, cluster->consensus->count * sizeof(uint64_t));
}

bool group_has_leader(const struct cluster *cluster, const struct replica *replica)
{
    return replica->leader != 0 && liveness_of(cluster, replica->leader) != NODE_DEAD;
}

static void leader_look(struct cluster *cluster, uint32_t slot)
{
    uint64_t *since_ms = &cluster->leaderless->since_ms[slot];
    if (group_has_leader(cluster, cluster->consensus->replicas[slot])) {
        *since_ms = 0;
    } else if (*since_ms == 0) {
        *since_ms = cluster->consensus->now_ms;
    }
}

struct leaderless_sum leaderless_sum(const struct cluster *cluster, uint64_t node)
{
    const struct leaderless *leaderless = cluster->leaderless;
    struct leaderless_sum quorum = { .since_ms = 0 };
    for (uint32_t i = 0; leaderless != NULL && i < cluster->consensus->count; i++) {
        const struct replica *replica = cluster->consensus->replicas[i];
        uint64_t since_ms = leaderless->since_ms[i];
        if (since_ms == 0 || cluster->consensus->now_ms < since_ms + LEADERLESS_MS) {
            continue;
        }
        const struct raft_config *config =
            node != 0 ? cluster_group_config(cluster, replica) : NULL;
        if (node != 0 && (config == NULL || raft_config_find(config, node) < 0)) {
            continue;
        }
        quorum.is_meta = quorum.is_meta || replica->group == GROUP_META;
        quorum.groups++;
        quorum.partitions += replica->width;
        bool is_first = quorum.since_ms == 0 || since_ms < quorum.since_ms;
        quorum.since_ms = is_first ? since_ms : quorum.since_ms;
    }
    return quorum;
}

/* ── logging ─────────────────────────────────────────────────────────────────────────────────── */

typedef bool member_test(const struct cluster *cluster, const struct member *member);

/* Writes the ids of the members for which `is_meant` is true, as in "n2, n3".  Returns how many it
 * wrote. */
static uint32_t names_write(const struct cluster *cluster, member_test *is_meant,
                            char out[NAMES_BYTES])
{
    size_t used = 0;
    uint32_t count = 0;
    out[0] = '\0';
    for (uint32_t i = 0; i < cluster->members.count; i++) {
        const struct member *member = &cluster->members.items[i];
        if (is_meant(cluster, member) && used + MEMBER_TEXT_MAX + 2 < NAMES_BYTES) {
            used += (size_t)snprintf(out + used, NAMES_BYTES - used, "%s%s", used > 0 ? ", " : "",
                                     member->id);
            count++;
        }
    }
    return count;
}

static bool is_silent(const struct cluster *cluster, const struct member *member)
{
    return liveness_of(cluster, member->number) != NODE_ALIVE &&
           pending_replacement_of(cluster, member) == REPLACEMENT_NONE;
}

static bool is_copy(const struct cluster *cluster, const struct member *member)
{
    return pending_replacement_of(cluster, member) == REPLACEMENT_COPY;
}

/* Returns true if the member has come back with a new disk, and a group in which its old disk voted
 * is still leaderless. */
static bool is_lost_disk(const struct cluster *cluster, const struct member *member)
{
    bool is_claimed = pending_replacement_of(cluster, member) == REPLACEMENT_EMPTY;
    for (uint32_t i = 0; i < cluster->consensus->count; i++) {
        uint64_t since_ms = cluster->leaderless->since_ms[i];
        const struct raft_config *config =
            since_ms != 0 && cluster->consensus->now_ms >= since_ms + LEADERLESS_MS
                ? cluster_group_config(cluster, cluster->consensus->replicas[i])
                : NULL;
        int at = config != NULL ? raft_config_find(config, member->number) : -1;
        if (at >= 0 && raft_member_votes(&config->members[at]) &&
            (is_claimed || config->members[at].incarnation != member->incarnation)) {
            return true;
        }
    }
    return false;
}

static void lost_disks_log(struct cluster *cluster)
{
    char names[NAMES_BYTES];
    bool is_led = leaderless_sum(cluster, /* node= */ 0).groups == 0;
    uint32_t count = is_led ? 0 : names_write(cluster, is_lost_disk, names);
    if (notice_is_due(&cluster->leaderless->lost_disks, count) && count > 0) {
        log_event(cluster->log, LOG_ERROR, "disks_lost", LOG_STR("nodes", names),
                  LOG_STR("meaning", "they are back without their data, and partitions that needed "
                                     "it have no majority. Unless other nodes are only away, send "
                                     "CLUSTER RECOVER with these names to a node that has data"));
    }
}

/* Logs an error if so many voters of the meta group run on copied data directories that no majority
 * is left to admit them. */
static void copies_log(struct cluster *cluster)
{
    uint64_t at = 0;
    const struct raft_config *config =
        raft_config(consensus_replica(cluster->consensus, GROUP_META)->raft, &at);
    uint64_t may_vote[RAFT_PEERS_MAX] = { 0 };
    for (uint32_t i = 0; i < config->members_count; i++) {
        const struct member *member = members_find(&cluster->members, config->members[i].node);
        may_vote[i] = member == NULL || !is_copy(cluster, member);
    }
    char names[NAMES_BYTES];
    uint32_t count =
        quorum_reached(config, may_vote) == 0 ? names_write(cluster, is_copy, names) : 0;
    /* The other of two voters may have gone on alone, which this node's old log cannot show. */
    if (count == 1 && cluster->meta.is_outside &&
        (io_clock_ns(cluster->io) - cluster->started_ns) / 1000000 < ADMISSION_MS) {
        return;
    }
    const char *meaning =
        count == 1 ? "it is one of two voters, and its data directory is a copy or out of date, so "
                     "no majority is left to admit it. Start the other node if it is down. If the "
                     "wait goes on, send CLUSTER RECOVER with this name to the other node, which "
                     "has the newer data. Only if that is a copy too, see --data-moved"
                   : "their data directories are copies, and no majority is left to admit them. If "
                     "the originals are gone for good, first restart the nodes that are no copies, "
                     "then start each of them once with --data-moved yes; what was written after "
                     "the copies were made may be lost";
    if (notice_is_due(&cluster->leaderless->copies, count) && count > 0) {
        log_event(cluster->log, LOG_ERROR, "copies_wait", LOG_STR("nodes", names),
                  LOG_STR("meaning", meaning));
    }
}

/* Returns the longest round-trip time to any member that answers. */
static uint32_t round_trip_ms(const struct cluster *cluster)
{
    uint32_t most_ms = 0;
    for (uint32_t i = 0; i < cluster->members.count; i++) {
        uint32_t ms = timing_round_trip_ms(cluster->consensus, cluster->members.items[i].number);
        most_ms = ms > most_ms ? ms : most_ms;
    }
    return most_ms;
}

static void quorum_log(struct cluster *cluster)
{
    struct leaderless *leaderless = cluster->leaderless;
    struct leaderless_sum quorum = leaderless_sum(cluster, /* node= */ 0);
    if (!notice_is_due(&leaderless->majority, quorum.partitions + quorum.is_meta)) {
        return;
    }
    uint64_t now_ms = cluster->consensus->now_ms;
    if (quorum.since_ms == 0) {
        log_event(cluster->log, LOG_INFO, "majority_back",
                  LOG_U64("after_s", (now_ms - leaderless->logged_since_ms) / 1000));
        return;
    }
    char absent[NAMES_BYTES];
    char since[LOG_TIME_BYTES];
    (void)names_write(cluster, is_silent, absent);
    log_time_write(io_wall_ms(cluster->io) - (now_ms - quorum.since_ms), since);
    leaderless->logged_since_ms = quorum.since_ms;
    log_event(cluster->log, LOG_ERROR, "no_majority", LOG_STR("since", since),
              LOG_U64("partitions", quorum.partitions),
              LOG_U64("of", cluster->consensus->partitions), LOG_STR("no_answer_from", absent),
              LOG_U64("round_trip_ms", round_trip_ms(cluster)),
              LOG_STR("meaning",
                      "too few of their replicas answer in time: their writes and STRONG reads "
                      "fail until more do. If disks are lost for good, see CLUSTER RECOVER"));
}

void leaderless_step(struct cluster *cluster)
{
    if (cluster->consensus->now_ms < cluster->leaderless->look_ms) {
        return;
    }
    cluster->leaderless->look_ms = cluster->consensus->now_ms + LOOK_MS;
    for (uint32_t i = 0; i < cluster->consensus->count; i++) {
        leader_look(cluster, i);
    }
    if (!cluster->meta.is_outside) {
        /* A node that still waits to be admitted logs its wait instead of these problems
         * (identity.c). */
        quorum_log(cluster);
        lost_disks_log(cluster);
    }
    copies_log(cluster);
}
