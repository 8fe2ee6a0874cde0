/*
 * text_reply.c — see text_reply.h.
 */
#include "command/types/text_reply.h"

#include "base/mem.h"
#include "command/types/items_reply.h"
#include "storage/kv/kv_block.h"
#include "storage/kv/kv_seal.h"

struct frozen_text {
    struct gap gap;
    struct kv_block *block; /* a share: whoever writes the key makes a copy */
    size_t begin, at, end;
    struct kv *kv; /* counts it as frozen, and stays */
    uint64_t hash; /* of the key */
};

static enum gap_result frozen_fill(struct gap *gap, struct buffer *out)
{
    struct frozen_text *frozen = (struct frozen_text *)gap;
    size_t left = frozen->end - frozen->at;
    size_t size = left < REPLY_SLICE_BYTES ? left : REPLY_SLICE_BYTES;
    uint64_t broken = seals_broken;
    kv_block_check(frozen->block, frozen->at, size);
    if (UNLIKELY(seals_broken != broken)) {
        kv_spoil(frozen->kv, frozen->hash);
        return GAP_LOST;
    }
    reply_bulk_slice(out, gap->protocol, slice_make(frozen->block->bytes + frozen->at, size),
                     frozen->at - frozen->begin, frozen->end - frozen->begin);
    frozen->at += size;
    return frozen->at < frozen->end ? GAP_MORE : GAP_DONE;
}

static void frozen_release(struct gap *gap)
{
    struct frozen_text *frozen = (struct frozen_text *)gap;
    kv_heap(frozen->kv)->frozen -= 1;
    kv_block_unref(frozen->block);
    mem_free(gap);
}

void text_reply_long(struct command_ctx *ctx, const struct kv_entry *entry, struct slice part)
{
    struct kv_block *block = kv_entry_block(entry);
    size_t begin = (size_t)(part.data - block->bytes);
    if (ctx->reply->is_sink) {
        reply_null(ctx->reply);
    } else if (ctx->reply->gaps_left > 0) {
        struct frozen_text *frozen = mem_alloc(sizeof(*frozen));
        *frozen = (struct frozen_text){
            .gap = { .fill = frozen_fill, .release = frozen_release, .bytes = part.size },
            .block = block,
            .begin = begin,
            .at = begin,
            .end = begin + part.size,
            .kv = ctx->keyspace->partitions[keyspace_partition(ctx->keyspace, kv_entry_key(entry))],
            .hash = keyspace_hash(ctx->keyspace, kv_entry_key(entry)),
        };
        kv_heap(frozen->kv)->frozen += 1;
        block->shared.refs += 1;
        reply_gap(ctx->reply, &frozen->gap);
    } else if (items_reply_fits(ctx, 1, reply_size(ctx->reply) + part.size)) {
        kv_block_check(block, begin, part.size);
        reply_bulk(ctx->reply, part);
    }
}

bool text_reply_fits(struct command_ctx *ctx, const struct kv_entry *entry)
{
    return entry == NULL || items_reply_fits(ctx, 1, kv_entry_value_size(entry));
}

void text_reply(struct command_ctx *ctx, const struct kv_entry *entry)
{
    struct kv_scratch scratch;
    struct slice text = kv_entry_value_unchecked(entry, &scratch);
    if (UNLIKELY(text.size > KV_INLINE_VALUE_MAX)) {
        if (text.size > VALUE_BYTES_MAX) {
            text_reply_long(ctx, entry, text);
            return;
        }
        kv_entry_check_part(entry, 0, text.size);
    }
    reply_bulk(ctx->reply, text);
}
