/*
 * search_index_wait.c — see search_index_wait.h.
 */
#include "control/moves/search_index_wait.h"

#include "answer/remote_admin.h"
#include "base/list.h"
#include "base/mem.h"
#include "control/cluster.h"
#include "control/status/self_report.h"
#include "partition/shard.h"
#include "replication/consensus.h"
#include "search/local_indexes.h"
#include "services/admin/safe_to_stop.h"

enum { ASK_AGAIN_MS = 1000 };

/* A node's latest report on its search index builds, shared by all groups. */
struct builder {
    struct answer_taker taker;
    struct list in_all;
    uint64_t node;
    uint64_t asked_ms;
    bool is_awaited;
    struct buffer report;
    /* The time at which `report` was requested. */
    uint64_t report_ms;
};

struct index_wait {
    /* The time at which the wait for search indexes began, or 0 if it has not begun. */
    uint64_t since_ms;
    /* The id of the newest search index when the wait began. */
    uint64_t newest_id;
};

struct index_waits {
    struct list builders;
    /* The wait of each group, indexed by its replica's slot. */
    struct index_wait of[];
};

struct index_waits *index_waits_new(uint32_t groups)
{
    struct index_waits *waits = mem_zalloc(sizeof(*waits) + groups * sizeof(waits->of[0]));
    list_init(&waits->builders);
    return waits;
}

void index_waits_free(struct index_waits *waits)
{
    while (waits != NULL && !list_is_empty(&waits->builders)) {
        struct builder *builder = OWNER_OF(waits->builders.next, struct builder, in_all);
        list_remove(&builder->in_all);
        buffer_free(&builder->report);
        mem_free(builder);
    }
    mem_free(waits);
}

static void report_take(struct answer_taker *taker, struct slice resp)
{
    struct builder *builder = OWNER_OF(taker, struct builder, taker);
    builder->is_awaited = false;
    builder->report_ms = builder->asked_ms;
    builder->report.size = 0;
    buffer_append_slice(&builder->report, self_report_of_reply(resp));
}

/* Returns the record for a node's index builds.  If there is none, reuses the record of a former
 * member or allocates one. */
static struct builder *builder_of(struct cluster *cluster, uint64_t node)
{
    struct list *all = &cluster->index_waits->builders;
    struct builder *spare = NULL;
    for (struct list *at = all->next; at != all; at = at->next) {
        struct builder *builder = OWNER_OF(at, struct builder, in_all);
        if (builder->node == node) {
            return builder;
        }
        if (!builder->is_awaited && members_find(&cluster->members, builder->node) == NULL) {
            spare = builder;
        }
    }
    if (spare == NULL) {
        spare = mem_zalloc(sizeof(*spare));
        spare->taker.take = report_take;
        list_push(all, &spare->in_all);
    }
    spare->node = node;
    spare->asked_ms = spare->report_ms = 0;
    return spare;
}

static bool may_be_building(struct cluster *cluster, const struct replica *replica, uint64_t node)
{
    const struct index_wait *wait = &cluster->index_waits->of[replica->slot];
    struct builder *builder = builder_of(cluster, node);
    uint64_t now_ms = cluster->consensus->now_ms;
    if (!builder->is_awaited &&
        (builder->asked_ms < wait->since_ms || now_ms >= builder->asked_ms + ASK_AGAIN_MS)) {
        builder->asked_ms = now_ms;
        builder->is_awaited = true;
        self_report_ask(cluster, node, &builder->taker);
    }
    return builder->report_ms < wait->since_ms ||
           report_is_building(buffer_slice(&builder->report), replica->first, replica->width,
                              wait->newest_id);
}

/* Returns true if the move removes a voter while all voters are healthy.  A failed voter is
 * replaced at once, since the safety of keys matters more than search. */
static bool loses_sound_voter(const struct cluster *cluster, const struct migration *migration)
{
    bool loses = false;
    for (uint32_t i = 0; i < migration->count; i++) {
        const struct migration_node *node = &migration->nodes[i];
        if (node->votes && (!node->is_alive || disk_state_of(cluster, node->node) != DISK_OK)) {
            return false;
        }
        loses |= node->votes && !node->should_hold;
    }
    return loses;
}

bool index_wait_goes_on(struct cluster *cluster, const struct replica *replica,
                        const struct migration *migration)
{
    const struct indexes *indexes = cluster->shard->keyspace.indexes;
    struct index_wait *wait = &cluster->index_waits->of[replica->slot];
    uint32_t count = indexes != NULL ? indexes_count(indexes) : 0;
    if (count == 0 || replica->group == GROUP_META || !loses_sound_voter(cluster, migration)) {
        return false;
    }
    if (wait->since_ms == 0) {
        *wait =
            (struct index_wait){ cluster->consensus->now_ms, indexes_at(indexes, count - 1)->id };
    }
    bool goes_on = false;
    for (uint32_t i = 0; i < migration->count; i++) {
        const struct migration_node *node = &migration->nodes[i];
        if (node->should_vote) {
            goes_on |= may_be_building(cluster, replica, node->node);
        }
    }
    return goes_on;
}

void index_wait_end(struct index_waits *waits, uint32_t slot)
{
    waits->of[slot].since_ms = 0;
}
