/*
 * spoiled.c — see spoiled.h.
 */
#include "partition/spoiled.h"

#include "base/mutant.h"
#include "storage/keyspace.h"
#include "storage/kv_seal.h"

typedef bool choice_fn(const struct kv_entry *entry);

static bool is_broken(const struct kv_entry *entry)
{
    return entry != NULL && kv_entry_flaw(entry) != 0;
}

static bool has_more_seals(const struct kv_entry *entry)
{
    return entry != NULL && (kv_entry_flags(entry) & KV_ENTRY_SHARED) != 0;
}

static bool is_any(const struct kv_entry *entry)
{
    (void)entry;
    return !MUTANT(MUT_DAMAGE_SEALED_ANEW);
}

/* Spoils some of the command's keys; false: none. */
static bool spoil(const struct command_ctx *ctx, choice_fn *is_chosen)
{
    bool has_any = false;
    for (struct key_walk walk = { 0 };
         command_key_next(ctx->command, ctx->argc, ctx->argv, &walk);) {
        struct slice key = ctx->argv[walk.at];
        struct kv *kv = ctx->keyspace->partitions[keyspace_partition(ctx->keyspace, key)];
        uint64_t hash = kv_hash(kv, key);
        const struct kv_entry *entry = kv_peek(kv, key, hash);
        if (!is_chosen(entry)) {
            continue;
        }
        if (entry == NULL) { /* that it is missing may be wrong, too */
            kv_put(kv, key, hash, slice_from(""), KV_NO_EXPIRY, ctx->version);
        }
        kv_spoil(kv, hash);
        has_any = true;
    }
    return has_any;
}

void spoiled_command(const struct command_ctx *ctx)
{
    if (MUTANT(MUT_DAMAGE_SERVED)) {
        return;
    }
    reply_retract(ctx->reply);
    if (ctx->version != 0) {
        (void)spoil(ctx, is_any);
        reply_error(ctx->reply, "UNKNOWN the write is in the log, but its result is not known: a "
                                "key is damaged in the memory of this node");
        return;
    }
    if (!spoil(ctx, is_broken)) {
        (void)spoil(ctx, has_more_seals);
    }
    reply_error(ctx->reply, "TRYAGAIN a key is damaged in the memory of this node; other replicas "
                            "mend it, or a restart does. Nothing was done");
}
