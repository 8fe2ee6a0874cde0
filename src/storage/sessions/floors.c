/*
 * floors.c — see floors.h.
 */
#include "storage/sessions/floors.h"

#include "base/assert.h"
#include "base/mem.h"

void floors_free(struct floors *floors)
{
    mem_free(floors->list);
    *floors = (struct floors){ 0 };
}

void floors_add(struct floors *floors, struct floor floor, uint64_t applied)
{
    ASSERT(floor.node != 0);
    uint32_t at = 0;
    while (at < floors->count && floors->list[at].index > applied) {
        at++;
    }
    if (at == floors->count) {
        floors->list = mem_realloc(floors->list, ++floors->count * sizeof(*floors->list));
    }
    floors->list[at] = floor;
}

bool floors_have_passed(const struct floors *floors, uint32_t partition, uint64_t node,
                        uint64_t boot, uint64_t seq)
{
    for (uint32_t i = 0; i < floors->count; i++) {
        const struct floor *floor = &floors->list[i];
        if (floor->node == node && floor_is_above(floor, boot, seq) &&
            (floor->partition == FLOOR_OF_GROUP || floor->partition == partition)) {
            return true;
        }
    }
    return false;
}
