/*
 * neighbours.c — see neighbours.h.
 */
#include "cluster/swim/neighbours.h"

#include "base/assert.h"

static void walk(uint32_t self, uint32_t count, uint32_t step, const struct node_set *gone,
                 struct node_set *out)
{
    for (uint32_t at = (self + step) % count; at != self; at = (at + step) % count) {
        node_set_add(out, at);
        if (!node_set_has(gone, at)) {
            return;
        }
    }
}

struct node_set neighbours_of(uint32_t self, uint32_t count, const struct node_set *gone)
{
    ASSERT(self < count && count <= MEMBERS_MAX);
    struct node_set near = { 0 };
    for (uint32_t apart = 2; 2 * apart <= count; apart *= 2) {
        node_set_add(&near, (self + apart) % count);
        node_set_add(&near, (self + count - apart) % count);
    }
    walk(self, count, 1, gone, &near);
    walk(self, count, count - 1, gone, &near);
    return near;
}
