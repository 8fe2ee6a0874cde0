/*
 * snapshot_transfer_progress.c — counts how much of a group's snapshots this node has sent to
 * another node.  Operators see that progress, and writers that are slowed get a share of it.
 *
 * A sender is not told when the receiver's job begins or ends.  So a count begins when a request
 * names another log index, or the group's first partition, and expires when no more requests
 * arrive.
 */
#include "partition/snapshot/snapshot_transfer_internal.h"

#include "replication/consensus.h"

/* Returns the index of the unexpired count of bytes sent for this group to the node `to`, or
 * PROGRESSES_MAX if there is none. */
static uint32_t progress_find(const struct snapshot_transfers *transfers, uint32_t group,
                              uint64_t to)
{
    uint32_t at = 0;
    while (at < PROGRESSES_MAX &&
           (transfers->progresses[at].to != to || transfers->progresses[at].group != group ||
            transfers->progresses[at].until_ms <= transfers->consensus->now_ms)) {
        at++;
    }
    return at;
}

/* Returns the count for this group and node, and puts off its expiry.  A new count takes the place
 * of the oldest. */
static struct copy_progress *progress_renew(struct snapshot_transfers *transfers, uint32_t group,
                                            uint64_t to)
{
    struct copy_progress *all = transfers->progresses;
    uint32_t at = progress_find(transfers, group, to);
    if (at == PROGRESSES_MAX) {
        at = 0;
        for (uint32_t i = 1; i < PROGRESSES_MAX; i++) {
            at = all[i].until_ms < all[at].until_ms ? i : at;
        }
        all[at] = (struct copy_progress){ .to = to, .group = group };
    }
    all[at].until_ms = transfers->consensus->now_ms + KEEP_MS;
    return &all[at];
}

void progress_add(struct snapshot_transfers *transfers, uint32_t group, uint64_t to, uint64_t bytes)
{
    progress_renew(transfers, group, to)->bytes += bytes;
}

static bool is_under_way(const struct sending *sending, uint32_t group, uint64_t to)
{
    return sending->link != 0 && !sending->is_ended && group_owns(group, sending->group) &&
           sending->to == to;
}

/* A job's first requests come over several links and in any order, so it is the index that shows a
 * new job.  Only one that repeats the index is known by its first partition.  While others are
 * being sent, a request for that partition is taken for a retry. */
void progress_note_ask(struct snapshot_transfers *transfers, const struct replica *replica,
                       uint64_t to, uint32_t partition, uint64_t asked_index)
{
    struct copy_progress *progress = progress_renew(transfers, replica->group, to);
    bool starts_over = partition == replica->first;
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        starts_over &= !is_under_way(&transfers->sendings[i], replica->group, to);
    }
    if (starts_over || asked_index != progress->asked_index) {
        progress->asked_index = asked_index;
        progress->bytes = 0;
    }
}

uint64_t snapshot_transfers_sent_bytes(const struct snapshot_transfers *transfers, uint32_t group,
                                       uint64_t node)
{
    uint32_t at = progress_find(transfers, group, node);
    uint64_t bytes = at < PROGRESSES_MAX ? transfers->progresses[at].bytes : 0;
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        const struct sending *sending = &transfers->sendings[i];
        bytes += is_under_way(sending, group, node) ? sending->bytes : 0;
    }
    return bytes;
}
