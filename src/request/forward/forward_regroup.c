/*
 * forward_regroup.c — requests that are kept while the groups are split or merged.
 *
 * Each goes to the queue of the group that owns its keys now, in the order in which they came.  One
 * whose keys have come apart is split, and its parts keep its origin: a wide group has logged it as
 * such parts, so each partition knows whether it was carried out.
 */
#include "request/forward/forward_internal.h"

#include "request/read/seen.h"

static void groups_begin_anew(struct forward *forward)
{
    const struct consensus *consensus = forward->consensus;
    for (uint32_t i = 0; i + 1 < forward->groups_count; i++) {
        struct kept_group *group = &forward->groups[i];
        list_remove(&group->in_list);
        *group = (struct kept_group){
            .number = i + 1 < consensus->count ? consensus->replicas[i]->group : GROUP_META,
        };
        list_init(&group->requests);
        list_init(&group->in_list);
        group->cursor = &group->requests;
    }
}

/* It is in no list. */
static void drop(struct forward *forward, struct kept *kept)
{
    kept->scope = 0;
    forward_keep(forward, kept);
    forward_settle(forward, kept);
}

static void sort_anew(struct forward *forward, struct kept *kept)
{
    if (kept->asker.kind == ASKER_REMOTE) { /* its own node sends it again */
        if (kept->doubts == 0) {
            forward_refuse(forward, kept->asker.remote.link, kept->asker.remote.request);
        }
        drop(forward, kept);
        return;
    }
    struct forward_wire_call call = forward_kept_call(forward, kept);
    struct forward_request request = {
        .group = kept->scope,
        .command = kept->command,
        .argc = call.argc,
        .argv = call.argv,
        .is_write = kept->is_write,
        .origin = kept->origin,
        .asker = kept->asker,
    };
    kept->scope = pipeline_scope_again(forward->pipeline, &request);
    if (kept->scope != UINT32_MAX) {
        forward_keep(forward, kept);
        return;
    }
    forward->whole = kept;
    pipeline_split_again(forward->pipeline, &request, kept->doubts > 0);
    forward->whole = NULL;
    drop(forward, kept);
}

void forward_regroup(struct forward *forward)
{
    struct list before;
    list_init(&before);
    while (!list_is_empty(&forward->ages)) {
        struct kept *kept = OWNER_OF(forward->ages.next, struct kept, in_age);
        list_remove(&kept->in_age);
        list_remove(&kept->in_writes);
        list_push(&before, &kept->in_age);
    }
    groups_begin_anew(forward);
    while (!list_is_empty(&before)) {
        struct kept *kept = OWNER_OF(before.next, struct kept, in_age);
        list_remove(&kept->in_age);
        if (kept->scope == GROUP_META) {
            list_push(&forward->ages, &kept->in_age);
        } else {
            sort_anew(forward, kept);
        }
    }
    /* What a connection sends next stays behind them, under their new groups. */
    for (struct list *at = forward->ages.next; at != &forward->ages; at = at->next) {
        const struct kept *kept = OWNER_OF(at, struct kept, in_age);
        struct conn *conn = asker_conn(&kept->asker);
        if (conn != NULL && kept->scope != GROUP_META) {
            seen_ask(conn, group_first(kept->group->number));
        }
    }
}
