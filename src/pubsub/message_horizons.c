/*
 * message_horizons.c — see message_horizons.h.
 */
#include "pubsub/message_horizons.h"

#include "base/compare.h"
#include "base/limits.h"

struct bound {
    uint64_t position, serial;
};

static struct bound *bounds_of(const struct horizons *horizons, size_t *out_count)
{
    *out_count = horizons->bounds.size / sizeof(struct bound);
    return (struct bound *)(void *)horizons->bounds.data;
}

static bool implies(struct bound one, struct bound other)
{
    return one.position >= other.position && one.serial <= other.serial;
}

void horizons_clear(struct horizons *horizons)
{
    buffer_free(&horizons->bounds);
}

void horizons_limit(struct horizons *horizons, uint64_t position, uint64_t serial,
                    uint64_t delivered)
{
    struct bound added = { position, serial };
    bool is_needed = position > delivered;
    size_t count = 0, kept = 0;
    struct bound *bounds = bounds_of(horizons, &count);
    for (size_t i = 0; i < count; i++) {
        if (bounds[i].position > delivered && !implies(added, bounds[i])) {
            is_needed &= !implies(bounds[i], added);
            bounds[kept++] = bounds[i];
        }
    }
    horizons->bounds.size = kept * sizeof(added);
    if (is_needed && kept < RELAY_HORIZONS_MAX) {
        buffer_append(&horizons->bounds, &added, sizeof(added));
    }
}

uint64_t horizons_take(struct horizons *horizons, uint64_t position, uint64_t newest)
{
    size_t count = 0;
    const struct bound *bounds = bounds_of(horizons, &count);
    for (size_t i = 0; i < count; i++) {
        newest = bounds[i].position >= position ? min_u64(newest, bounds[i].serial) : newest;
    }
    horizons->reached = max_u64(horizons->reached, newest);
    return horizons->reached;
}
