/*
 * samples.c — see samples.h; and TOPKEYS, which shows its keys.
 */
#include "services/meter/samples.h"

#include "base/database.h"
#include "base/hash.h"
#include "base/text.h"
#include "services/admin/admin.h"

enum { TOP_KEYS_DEFAULT = 16 };

const char *request_part_name(enum request_part part)
{
    static const char *const names[] = { "queue", "forward", "disk", "majority", "run" };
    _Static_assert(ARRAY_COUNT(names) == REQUEST_PARTS, "each part has a name");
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

static uint64_t requests_of(const struct top_key *key)
{
    return key->count - key->error;
}

/* TOPKEYS [count] */
void topkeys_command(struct command_ctx *ctx)
{
    uint64_t wanted = TOP_KEYS_DEFAULT;
    if (ctx->argc > 2) {
        command_reply_arity(ctx->reply, ctx->command);
        return;
    }
    if (ctx->argc == 2 && !text_to_u64(ctx->argv[1], &wanted)) {
        reply_error(ctx->reply, "ERR value is out of range, must be positive");
        return;
    }
    const struct top_key *sorted[TOP_KEYS];
    uint32_t count = 0;
    for (uint32_t i = 0; i < TOP_KEYS; i++) {
        const struct top_key *key = &ctx->host->samples->keys[i];
        if (requests_of(key) == 0) {
            continue;
        }
        uint32_t at = count++;
        for (; at > 0 && requests_of(sorted[at - 1]) < requests_of(key); at--) {
            sorted[at] = sorted[at - 1];
        }
        sorted[at] = key;
    }
    count = wanted < count ? (uint32_t)wanted : count;
    reply_array(ctx->reply, count);
    for (uint32_t i = 0; i < count; i++) {
        reply_map(ctx->reply, 3);
        reply_text(ctx->reply, "key");
        reply_bulk(ctx->reply, slice_make(sorted[i]->name, sorted[i]->size));
        reply_field_integer(ctx->reply, "db", sorted[i]->database);
        reply_field_integer(ctx->reply, "requests", requests_of(sorted[i]));
    }
}
