/*
 * floors.h — the floors that a leader has logged, and sessions do not know yet.
 *
 * A write may wait at its leader until its node has given it up, and later writes have raised the
 * floor over it.  Each partition judges that alone (sessions.h).  So of a write that is logged in
 * parts, some would be stale and the others run.  The leader has to foresee this, and log none.
 *
 * Read next: partition/shard_propose.c.
 */
#pragma once

#include "base/order.h"

#include <stdbool.h>
#include <stdint.h>

/* A write's floor holds for its whole group.  That of a release is for one partition. */
#define FLOOR_OF_GROUP UINT32_MAX

struct floor {
    uint64_t node, boot, seq;
    uint32_t partition;
    /* It matters until this entry is applied. */
    uint64_t index;
};

/* Of one group.  Zeroed: empty.  It grows with the senders whose entries are under way at once. */
struct floors {
    struct floor *list; /* owned */
    uint32_t count;
};

void floors_free(struct floors *floors);
/* Only for floors_note. */
void floors_add(struct floors *floors, struct floor floor, uint64_t applied);

static inline bool floor_is_above(const struct floor *floor, uint64_t boot, uint64_t seq)
{
    return floor->boot != boot ? floor->boot > boot : floor->seq > seq;
}

/* Notes the floor of an entry.  `applied` is the group's applied index. */
static inline void floors_note(struct floors *floors, struct floor floor, uint64_t applied)
{
    for (uint32_t i = 0; i < floors->count; i++) {
        struct floor *at = &floors->list[i];
        if (at->node == floor.node && at->partition == floor.partition) {
            if (floor_is_above(&floor, at->boot, at->seq)) {
                at->boot = floor.boot;
                at->seq = floor.seq;
            }
            at->index = max_u64(at->index, floor.index);
            return;
        }
    }
    floors_add(floors, floor, applied);
}

/* Whether a floor of this partition has passed that write of the node. */
bool floors_have_passed(const struct floors *floors, uint32_t partition, uint64_t node,
                        uint64_t boot, uint64_t seq);
