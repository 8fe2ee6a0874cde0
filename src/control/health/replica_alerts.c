/*
 * replica_alerts.c — see replica_alerts.h.  Order: creation, stuck followers, logging, the
 * periodic step.
 *
 * Times are on Raft's clock (consensus->now_ms).
 */
#include "control/health/replica_alerts.h"

#include "base/mem.h"
#include "cluster/raft/progress.h"
#include "control/health/board.h"
#include "control/health/notice.h"
#include "io/io_chaos.h"
#include "io/log.h"
#include "partition/catch_up/lagging_followers.h"
#include "partition/snapshot/snapshot_transfer.h"
#include "replication/consensus.h"

enum {
    LOOK_MS = 1000,
    /* A replica that has made no progress for this long counts as stuck. */
    STUCK_MS = 10000,
    /* A node counts as loading snapshots for this long after it last received snapshot data. */
    LOADING_MS = 10000,
};

/* A follower's match index, and the time at which it last advanced.  The low 32 bits of each are
 * enough. */
struct follower {
    uint32_t match;
    uint32_t moved_ms;
};

struct group_watch {
    /* The Raft term, and the log index of the Raft configuration, for which the progress in
     * `followers` was recorded. */
    uint64_t term, config_index;
    /* The progress of each follower, indexed by its position in the Raft configuration. */
    struct follower followers[RAFT_PEERS_MAX];
};

struct member_notices {
    uint64_t node;
    struct notice stuck, not_gaining;
};

struct trouble {
    struct trouble_ground ground;
    /* The health state of each group, indexed like consensus->replicas.  This struct owns the
     * array. */
    struct group_watch *groups;
    /* The earliest time for the next health check. */
    uint64_t look_ms;
    /* The total bytes of snapshots and catch-up log that this node had received at the last
     * check. */
    uint64_t loaded_bytes;
    /* The time at which `loaded_bytes` last grew, or 0 if it never has. */
    uint64_t loaded_ms;
    struct trouble_word own;
    /* True if a stuck or lagging replica was seen at the last check, or its end has not been logged
     * yet. */
    bool has_stuck;
    /* Indexed like the list of members. */
    struct member_notices notices[MEMBERS_MAX];
};

/* ── creating and freeing ────────────────────────────────────────────────────────────────────── */

static bool has_trouble(const struct trouble_word *word)
{
    return word->is_loading || word->count > 0 || word->has_faults || word->disk != DISK_OK;
}

/* A flooded report has no bytes here until its node has made its first check. */
static enum board_decoded decode(void *owner, uint64_t member, struct slice bytes, void *out)
{
    (void)owner;
    (void)member;
    struct trouble_word word = { .disk = DISK_OK };
    if (bytes.size > 0 && !trouble_word_read(bytes, &word)) {
        return BOARD_MALFORMED;
    }
    *(struct trouble_word *)out = word;
    return has_trouble(&word) ? BOARD_KEPT : BOARD_WITHDRAWN;
}

struct trouble *trouble_new(const struct trouble_ground *ground, uint32_t replicas)
{
    board_set_reader(ground->board, BOARD_HEALTH,
                     &(struct board_reader){ decode, NULL, sizeof(struct trouble_word) });
    struct trouble *trouble = mem_zalloc(sizeof(*trouble));
    trouble->ground = *ground;
    trouble->groups = mem_zalloc(replicas * sizeof(*trouble->groups));
    return trouble;
}

void trouble_regroup(struct trouble *trouble)
{
    memset(trouble->groups, 0, trouble->ground.consensus->count * sizeof(struct group_watch));
}

void trouble_free(struct trouble *trouble)
{
    if (trouble != NULL) {
        mem_free(trouble->groups);
        mem_free(trouble);
    }
}

/* ── stuck followers ─────────────────────────────────────────────────────────────────────────── */

const struct trouble_word *trouble_report(const struct trouble *trouble, uint64_t node)
{
    return trouble != NULL ? board_read(trouble->ground.board, BOARD_HEALTH, node) : NULL;
}

static bool is_loading(const struct trouble *trouble, uint64_t node)
{
    const struct trouble_word *word = trouble_report(trouble, node);
    return word != NULL && word->is_loading;
}

static bool is_alive(const struct trouble *trouble, uint64_t node)
{
    return trouble->ground.is_alive(trouble->ground.context, node);
}

static void item_add(struct trouble_item *sum, const struct trouble_item *item)
{
    sum->replicas += item->replicas;
    sum->behind_bytes += item->behind_bytes;
    sum->is_not_gaining |= item->is_not_gaining;
}

static void health_report_add(struct trouble_word *word, const struct trouble_item *item)
{
    uint32_t at = 0;
    while (at < word->count && word->stuck[at].node != item->node) {
        at++;
    }
    if (at == TROUBLE_STUCK_MAX) {
        return;
    }
    if (at == word->count) {
        word->stuck[word->count++] = (struct trouble_item){ .node = item->node };
    }
    item_add(&word->stuck[at], item);
}

/* Returns true if the follower must not count as stuck, because it has all entries, is not alive,
 * or is loading snapshots.  Its timer then restarts. */
static bool is_excused(const struct trouble *trouble, const struct replica *replica, uint64_t node,
                       const struct raft_peer_view *view)
{
    bool has_all = view->match >= raft_last_index(replica->raft) && !view->is_suspect;
    return has_all || !is_alive(trouble, node) ||
           (view->state == RAFT_PROGRESS_SNAPSHOT && is_loading(trouble, node));
}

static void followers_look(struct trouble *trouble, uint32_t slot)
{
    const struct consensus *consensus = trouble->ground.consensus;
    struct group_watch *group = &trouble->groups[slot];
    const struct replica *replica = consensus->replicas[slot];
    uint32_t now_ms = (uint32_t)consensus->now_ms;
    uint64_t config_index = 0;
    const struct raft_config *config = raft_config(replica->raft, &config_index);
    bool is_new = group->term != replica->term || group->config_index != config_index;
    group->term = replica->term;
    group->config_index = config_index;
    for (uint32_t i = 0; i < config->members_count; i++) {
        struct follower *follower = &group->followers[i];
        struct raft_peer_view view;
        uint64_t node = config->members[i].node;
        if (node == consensus->options.node || !raft_peer(replica->raft, node, &view)) {
            continue;
        }
        struct laggard_view lag = laggard_view(replica, node);
        struct trouble_item item = { node, 0, lag.behind_bytes, lag.is_not_gaining };
        if (is_new || follower->match != (uint32_t)view.match ||
            is_excused(trouble, replica, node, &view)) {
            *follower = (struct follower){ (uint32_t)view.match, now_ms };
        } else if (now_ms - follower->moved_ms >= STUCK_MS) {
            item.replicas = replica->width + (replica->width == 0);
        }
        bool lags = lag.behind_bytes > 0 || lag.is_not_gaining;
        if (item.replicas > 0 || (lags && is_alive(trouble, node))) {
            health_report_add(&trouble->own, &item);
        }
    }
}

struct trouble_item trouble_of(const struct trouble *trouble, uint64_t node)
{
    struct trouble_item sum = { .node = node };
    const struct trouble_word *word = trouble != NULL ? &trouble->own : NULL;
    for (uint32_t at = 0; word != NULL;
         word = board_next(trouble->ground.board, BOARD_HEALTH, &at)) {
        for (uint32_t s = 0; s < word->count; s++) {
            if (word->stuck[s].node == node) {
                item_add(&sum, &word->stuck[s]);
            }
        }
    }
    return sum;
}

/* ── logging ─────────────────────────────────────────────────────────────────────────────────── */

static void stuck_log(struct trouble *trouble)
{
    if (!trouble->has_stuck && trouble->own.count == 0 &&
        !board_has_others(trouble->ground.board, BOARD_HEALTH)) {
        return;
    }
    trouble->has_stuck = false;
    for (uint32_t i = 0; i < trouble->ground.members->count; i++) {
        const struct member *member = &trouble->ground.members->items[i];
        struct member_notices *notices = &trouble->notices[i];
        if (notices->node != member->number) {
            /* The list of members has changed, so this slot now belongs to another node. */
            *notices = (struct member_notices){ .node = member->number };
        }
        struct trouble_item item = trouble_of(trouble, member->number);
        uint32_t replicas = item.replicas;
        if (notice_is_due(&notices->not_gaining, item.is_not_gaining) && item.is_not_gaining) {
            log_event(trouble->ground.log, LOG_WARN, "node_not_gaining",
                      LOG_STR("node", member->id), LOG_U64("behind_bytes", item.behind_bytes));
        }
        trouble->has_stuck |= replicas + notices->stuck.logged + notices->not_gaining.logged > 0;
        if (!notice_is_due(&notices->stuck, replicas)) {
            continue;
        }
        if (replicas > 0) {
            log_event(trouble->ground.log, LOG_WARN, "replicas_stuck", LOG_STR("node", member->id),
                      LOG_U64("replicas", replicas),
                      LOG_STR("meaning",
                              "they have taken nothing for ten seconds though their leaders have "
                              "more for them: until they do, this node is no spare for another"));
        } else {
            log_event(trouble->ground.log, LOG_INFO, "replicas_move", LOG_STR("node", member->id));
        }
    }
}

/* ── the periodic step ───────────────────────────────────────────────────────────────────────── */

/* Returns true if this node has recently received snapshot data, or entries from a leader's log on
 * disk. */
static bool loads(struct trouble *trouble)
{
    struct transfer_stats stats = snapshot_transfers_stats(trouble->ground.transfers);
    uint64_t bytes = stats.bytes_in + stats.log_bytes_in;
    uint64_t now_ms = trouble->ground.consensus->now_ms;
    trouble->loaded_ms = bytes != trouble->loaded_bytes ? now_ms : trouble->loaded_ms;
    trouble->loaded_bytes = bytes;
    return trouble->loaded_ms != 0 && now_ms < trouble->loaded_ms + LOADING_MS;
}

/* Posts this node's health report, which is repeated only while a problem lasts. */
static void post(struct board *board, const struct trouble_word *own)
{
    char room[TROUBLE_BYTES_MAX];
    struct slice bytes = slice_make(room, trouble_word_write(own, room));
    bool is_same = slice_equal(bytes, board_published(board, BOARD_HEALTH));
    (void)board_post(board, BOARD_HEALTH, bytes,
                     !is_same           ? BOARD_URGENT
                     : has_trouble(own) ? BOARD_ROUTINE
                                        : BOARD_QUIET);
}

void trouble_step(struct trouble *trouble)
{
    const struct consensus *consensus = trouble->ground.consensus;
    if (consensus->now_ms < trouble->look_ms) {
        return;
    }
    trouble->look_ms = consensus->now_ms + LOOK_MS;
    trouble->own = (struct trouble_word){ .is_loading = loads(trouble),
                                          .has_faults = io_has_faults(trouble->ground.io),
                                          .disk = *trouble->ground.disk };
    for (uint32_t i = 0; i < consensus->count; i++) {
        if (replica_is_leader(consensus->replicas[i])) {
            followers_look(trouble, i);
        }
    }
    post(trouble->ground.board, &trouble->own);
    stuck_log(trouble);
}

void trouble_hurry(struct trouble *trouble)
{
    trouble->look_ms = 0;
}
