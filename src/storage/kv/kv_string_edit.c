/*
 * kv_string_edit.c — writes to parts of string values, and finds the parts in which two strings
 * differ.
 *
 * A short string is stored anew.  A long one is written in place while its block has room, and
 * otherwise gets a larger block.  In an overlay that block is a lazy copy, and so is the block that
 * replaces a shared one.
 *
 * Read next: kv_shared_long_string.h.
 */
#include "base/assert.h"
#include "base/endian.h"
#include "storage/kv/kv_internal.h"
#include "storage/kv/kv_shared_long_string.h"

/* When two strings are compared, differing ranges with fewer equal bytes than this between them are
 * reported as one. */
enum { SAME_BYTES_MIN = 8 };

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

/* Stores the block as the key's string value, and takes over the caller's reference to it. */
static void put_block(struct kv *kv, struct slice key, uint64_t hash, struct kv_block *block,
                      uint64_t expire_ms, uint64_t version)
{
    struct kv_entry_plan plan;
    kv_entry_plan_block(&plan, key, block, expire_ms, version, KV_ENTRY_RAW);
    kv_put_plan(kv, &plan, hash);
    kv_block_unref(block);
}

void kv_put_blank(struct kv *kv, struct slice key, uint64_t hash, size_t size, uint64_t expire_ms,
                  uint64_t version)
{
    ASSERT(size > KV_INLINE_VALUE_MAX);
    put_block(kv, key, hash, kv_block_fork(NULL, size), expire_ms, version);
}

bool kv_fill(struct kv *kv, struct slice key, uint64_t hash, size_t offset, struct slice pages,
             uint64_t version)
{
    const struct kv_entry *entry = kv_find(kv, key, hash, /* now_ms= */ 0);
    struct kv_block *block = entry == NULL ? NULL : kv_entry_block(entry);
    size_t end = offset + pages.size;
    if (block == NULL || offset % KV_PAGE_BYTES != 0 || end > block->size ||
        (end % KV_PAGE_BYTES != 0 && end != block->size)) {
        return false;
    }
    kv_block_fill(block, offset, pages);
    return kv_set_expiry(kv, key, hash, kv_entry_expiry(entry), version);
}

void kv_put_spooled(struct kv *kv, struct slice key, uint64_t hash, struct spool *spool,
                    struct slice value, uint64_t expire_ms, uint64_t version)
{
    ASSERT(kv_is_overlay(kv) && value.size > KV_INLINE_VALUE_MAX);
    put_block(kv, key, hash, kv_block_borrow(spool, value), expire_ms, version);
}

bool kv_overwrite(struct kv *kv, struct slice key, uint64_t hash, size_t offset, struct slice part,
                  uint64_t version)
{
    ASSERT(version <= KV_U48_MAX);
    struct kv_place place = kv_live_place(kv, key, hash);
    if (place.bucket == NULL || !kv_entry_has_room(kv_place_entry(place), offset + part.size)) {
        return false;
    }
    kv->changes += 1;
    struct kv_entry *entry = kv_entry_to_change(kv, key, hash);
    uint64_t old_digest = kv_entry_digest(entry, hash);
    kv_count_tier(kv, entry, hash, TIER_GONE);
    kv->stats.value_bytes += kv_entry_write(entry, offset, part);
    kv_entry_set_version(entry, version);
    kv_note_write(kv, entry);
    kv_digest_add(kv, hash, kv_entry_digest(entry, hash) - old_digest);
    kv_count_tier(kv, entry, hash, TIER_WRITTEN);
    return true;
}

static void write_part(struct kv *kv, struct slice key, uint64_t hash, const struct kv_entry *from,
                       size_t offset, struct slice part, uint64_t version)
{
    struct kv_block *old = from == NULL ? NULL : kv_entry_block(from);
    bool may_change = old != NULL && (!kv_is_overlay(kv) ||
                                      (old->shared.refs == 1 && from == kv_peek(kv, key, hash)));
    if (may_change && kv_overwrite(kv, key, hash, offset, part, version)) {
        return;
    }
    struct kv_scratch scratch;
    struct slice text = from == NULL ? slice_from("") : kv_entry_value_unchecked(from, &scratch);
    size_t size = offset + part.size > text.size ? offset + part.size : text.size;
    uint64_t expire_ms = from == NULL ? KV_NO_EXPIRY : kv_entry_expiry(from);
    if (size <= KV_INLINE_VALUE_MAX) {
        char changed[KV_INLINE_VALUE_MAX];
        memcpy(changed, text.data, text.size);
        memset(changed + text.size, 0, size - text.size);
        memcpy(changed + offset, part.data, part.size);
        kv_put_raw(kv, key, hash, slice_make(changed, size), expire_ms, version);
        return;
    }
    struct kv_block *block = kv_block_fork(old, size);
    if (old == NULL) {
        kv_block_write(block, 0, text);
    }
    kv_block_write(block, offset, part);
    if (!kv_is_overlay(kv)) {
        kv_block_complete(block);
    }
    put_block(kv, key, hash, block, expire_ms, version);
}

void kv_write(struct kv *kv, struct slice key, uint64_t hash, const struct kv_entry *from,
              size_t offset, struct slice part, uint64_t version)
{
    const struct key_changes *report_to = kv->report_to;
    if (UNLIKELY(report_to != NULL)) {
        struct key_change change = { .way = CHANGE_BY_PART, .key = key, .hash = hash };
        change.entry = from != NULL ? from : kv_peek_head(kv, key, hash);
        change.part = &(struct change_part){ offset, part, .is_anew = from == NULL };
        kv_report(kv, &change);
    }
    /* Change reports are suppressed during the write, because replicas may differ in whether it
     * happens in place or replaces the entry. */
    kv->report_to = NULL;
    write_part(kv, key, hash, from, offset, part, version);
    kv->report_to = report_to;
}

/* ── comparing ───────────────────────────────────────────────────────────────────────────────── */

/* Calls `fn` for each range in which `page` differs from the old bytes `was`, which must be as long
 * as the page. */
static void page_differences(const char *was, struct slice page, size_t offset, kv_part_fn *fn,
                             void *context)
{
    if (memcmp(was, page.data, page.size) == 0) {
        return;
    }
    for (size_t at = 0; at < page.size; at++) {
        while (at + 8 < page.size && load_u64(was + at) == load_u64(page.data + at)) {
            at += 8;
        }
        if (was[at] == page.data[at]) {
            continue;
        }
        size_t begin = at;
        size_t end = at + 1;
        for (; at < page.size && at < end + SAME_BYTES_MIN; at++) {
            end = was[at] != page.data[at] ? at + 1 : end;
        }
        fn(context, offset + begin, slice_make(page.data + begin, end - begin));
        at -= 1;
    }
}

static size_t page_part(struct slice text, size_t offset)
{
    size_t left = text.size > offset ? text.size - offset : 0;
    return left < KV_PAGE_BYTES ? left : KV_PAGE_BYTES;
}

void kv_entry_differences(const struct kv_entry *old, const struct kv_entry *entry, kv_part_fn *fn,
                          void *context)
{
    struct kv_scratch scratch[2];
    struct slice was = old == NULL ? slice_from("") : kv_entry_value_unchecked(old, &scratch[0]);
    struct slice text = kv_entry_value_unchecked(entry, &scratch[1]);
    const struct kv_block *old_block = old == NULL ? NULL : kv_entry_block(old);
    const struct kv_block *block = kv_entry_block(entry);
    for (size_t offset = 0;; offset += KV_PAGE_BYTES) {
        offset = block == NULL ? offset : kv_block_skip_same(block, offset, old_block, was.size);
        if (offset >= text.size) {
            return;
        }
        char page[KV_PAGE_BYTES] = { 0 };
        if (offset < was.size) {
            kv_entry_check_part(old, offset, KV_PAGE_BYTES);
            memcpy(page, was.data + offset, page_part(was, offset));
        }
        kv_entry_check_part(entry, offset, KV_PAGE_BYTES);
        page_differences(page, slice_make(text.data + offset, page_part(text, offset)), offset, fn,
                         context);
    }
}
