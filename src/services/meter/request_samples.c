/*
 * request_samples.c — see request_samples.h.
 */
#include "services/meter/request_samples.h"

#include "base/compiler.h"
#include "base/database_prefix.h"
#include "base/hash.h"

const char *request_part_name(enum request_part part)
{
    static const char *const names[] = { "queue", "forward", "disk", "majority", "run" };
    static_assert(ARRAY_COUNT(names) == REQUEST_PARTS, "each part has a name");
    return names[part];
}

void samples_count_key(struct samples *samples, struct slice key, uint32_t weight)
{
    uint64_t hash = hash_key(key, /* seed= */ 0);
    struct top_key *least = &samples->keys[0];
    for (struct top_key *at = samples->keys; at < samples->keys + TOP_KEYS; at++) {
        if (at->hash == hash) {
            at->count += weight;
            return;
        }
        least = at->count < least->count ? at : least;
    }
    struct slice name = database_bare(key);
    least->hash = hash;
    least->error = least->count;
    least->count += weight;
    least->database = database_of(key);
    least->size = name.size < TOP_KEY_BYTES ? (uint32_t)name.size : TOP_KEY_BYTES;
    if (least->size > 0) {
        memcpy(least->name, name.data, least->size);
    }
}

void samples_age_keys(struct samples *samples)
{
    for (uint32_t i = 0; i < TOP_KEYS; i++) {
        samples->keys[i].count /= 2;
        samples->keys[i].error /= 2;
    }
}
