/*
 * kv_entry.c — the layout of an entry (kv_entry.h): planning, writing, reading.
 */
#include "storage/kv/kv_entry.h"

#include "base/assert.h"
#include "base/compare.h"
#include "base/mem.h"
#include "base/text.h"
#include "storage/kv/kv_checksum.h"
#include "storage/kv/kv_cold_value_stub.h"
#include "storage/kv/kv_shared_long_string.h"
#include "storage/values/items_large_value.h"

static_assert(KV_INLINE_VALUE_MAX <= UINT16_MAX, "inline sizes have at most two bytes");
static_assert(sizeof(void *) == sizeof(uint64_t), "a word holds a pointer");

static void plan_finish(struct kv_entry_plan *plan);
static void plan_write(const struct kv_entry_plan *plan, struct kv_entry *entry);

static void entry_set_expiry(struct kv_entry *entry, uint64_t expire_ms, uint64_t version);
static size_t entry_size(const struct kv_entry *entry);
static const char *entry_value_at(const struct kv_entry *entry);
static size_t inline_size(const struct kv_entry *entry, unsigned form);
static struct kv_shared *entry_shared(const struct kv_entry *entry);
static struct kv_block *entry_block(const struct kv_entry *entry);

static void shared_unref(const struct kv_entry *entry);

static void store_u48(char *at, uint64_t value);
static bool text_is_worth_binary(struct slice text, uint64_t *out);

/* ── planning ────────────────────────────────────────────────────────────────────────────────── */

void kv_entry_plan(struct kv_entry_plan *plan, struct slice key, struct slice value,
                   uint64_t expire_ms, uint64_t version, unsigned flags)
{
    ASSERT(version <= KV_U48_MAX);
    ASSERT(value.size <= UINT32_MAX);
    *plan = (struct kv_entry_plan){
        .key = key, .text = value, .expire_ms = expire_ms, .version = version, .flags = flags
    };
    if (flags >> KV_ENTRY_TYPE_SHIFT != KV_STRING) {
        ASSERT(value.size <= KV_INLINE_VALUE_MAX);
        plan->flags |= value.size > UINT8_MAX ? 1 << 2 : 0;
    } else if ((flags & KV_ENTRY_RAW) == 0 && key.size <= KV_INTEGER_KEY_MAX &&
               text_is_worth_binary(value, &plan->word)) {
        plan->flags |= KV_ENTRY_WORD;
    } else if (value.size > KV_INLINE_VALUE_MAX) {
        plan->flags |= KV_ENTRY_WORD | KV_ENTRY_SHARED;
    } else if (value.size > UINT8_MAX) {
        plan->flags |= 1 << 2;
    }
    plan_finish(plan);
}

void kv_entry_plan_large(struct kv_entry_plan *plan, struct slice key, struct items_large *large,
                         uint64_t expire_ms, uint64_t version)
{
    ASSERT(version <= KV_U48_MAX);
    *plan = (struct kv_entry_plan){
        .key = key,
        .shared = &large->shared,
        .expire_ms = expire_ms,
        .version = version,
        .flags = KV_ENTRY_WORD | KV_ENTRY_SHARED | kv_type_flags(large->type),
    };
    plan_finish(plan);
}

void kv_entry_plan_block(struct kv_entry_plan *plan, struct slice key, struct kv_block *block,
                         uint64_t expire_ms, uint64_t version, unsigned flags)
{
    ASSERT(version <= KV_U48_MAX);
    *plan = (struct kv_entry_plan){
        .key = key,
        .shared = &block->shared,
        .expire_ms = expire_ms,
        .version = version,
        .flags = KV_ENTRY_WORD | KV_ENTRY_SHARED | flags,
    };
    plan_finish(plan);
}

void kv_entry_plan_from(struct kv_entry_plan *plan, const struct kv_entry *entry,
                        uint64_t expire_ms, uint64_t version)
{
    ASSERT(version <= KV_U48_MAX && !kv_entry_is_stub(entry));
    unsigned keep = ~(unsigned)(KV_ENTRY_KEY_WIDTH | KV_ENTRY_EXPIRES | KV_ENTRY_STAMPED);
    *plan = (struct kv_entry_plan){
        .key = kv_entry_key_slice(entry),
        .from = entry,
        .expire_ms = expire_ms,
        .version = version,
        .flags = kv_entry_flags(entry) & keep,
        .flaw = kv_entry_flaw(entry),
    };
    if ((plan->flags & KV_ENTRY_SHARED) != 0) {
        plan->shared = entry_shared(entry);
    } else if ((plan->flags & KV_ENTRY_VALUE_FORM) == KV_ENTRY_WORD) {
        plan->word = load_u64(entry_value_at(entry));
    } else {
        plan->text = slice_make(entry_value_at(entry), kv_entry_value_size(entry));
    }
    plan_finish(plan);
}

/* Fills in what follows from the rest: the key's width, whether there is an expiry, the size. */
static void plan_finish(struct kv_entry_plan *plan)
{
    ASSERT(plan->key.size <= UINT32_MAX);
    size_t size = KV_ENTRY_HEADER_BYTES + plan->key.size;
    unsigned width = plan->key.size <= UINT8_MAX ? 0 : plan->key.size <= UINT16_MAX ? 1 : 2;
    plan->flags |= width;
    size += (size_t)1 << width;
    if (plan->expire_ms != KV_NO_EXPIRY) {
        plan->flags |= KV_ENTRY_EXPIRES;
        size += 6;
    }
    unsigned form = (plan->flags & KV_ENTRY_VALUE_FORM) >> 2;
    size += form == 3 ? sizeof(uint64_t) : ((size_t)1 << form) + plan->text.size;
    plan->size = size;
}

/* Integers of eight characters and more take less room in binary (8 bytes against size + text). */
static bool text_is_worth_binary(struct slice text, uint64_t *out)
{
    if (text.size < 8 || text.size >= TEXT_I64_BYTES_MAX) {
        return false;
    }
    char first = text.data[0];
    if (first != '-' && (first < '0' || first > '9')) {
        return false;
    }
    int64_t value;
    if (!text_to_i64(text, &value)) {
        return false;
    }
    *out = (uint64_t)value;
    return true;
}

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

struct kv_entry *kv_entry_new(const struct kv_entry_plan *plan)
{
    struct kv_entry *entry = mem_alloc(kv_size_class(plan->size));
    ASSERT((uintptr_t)entry >> 48 == 0);
    plan_write(plan, entry);
    kv_entry_seal(entry, plan->flaw);
    ASSERT_SLOW(entry_size(entry) == plan->size);
    return entry;
}

struct kv_entry *kv_entry_share(const struct kv_entry *entry)
{
    if (kv_entry_is_stub(entry)) {
        return memcpy(mem_alloc(kv_size_class(entry_size(entry))), entry, entry_size(entry));
    }
    struct kv_entry_plan plan;
    kv_entry_plan_from(&plan, entry, kv_entry_expiry(entry), kv_entry_version(entry));
    return kv_entry_new(&plan);
}

static void plan_write(const struct kv_entry_plan *plan, struct kv_entry *entry)
{
    unsigned flags = plan->flags;
    entry->word = plan->version | (uint64_t)flags << 48;
    char *at = entry->bytes;
    if ((flags & KV_ENTRY_EXPIRES) != 0) {
        store_u48(at, plan->expire_ms);
        at += 6;
    }
    unsigned width = flags & KV_ENTRY_KEY_WIDTH;
    uint32_t key_size = (uint32_t)plan->key.size;
    memcpy(at, &key_size, (size_t)1 << width);
    at += (size_t)1 << width;
    unsigned form = (flags & KV_ENTRY_VALUE_FORM) >> 2;
    if (form != 3) {
        uint16_t text_size = (uint16_t)plan->text.size;
        memcpy(at, &text_size, (size_t)1 << form);
        at += (size_t)1 << form;
    }
    if (plan->key.size > 0) {
        memcpy(at, plan->key.data, plan->key.size);
        at += plan->key.size;
    }
    if (form != 3) {
        slice_copy(at, plan->text);
        return;
    }
    uint64_t word = plan->word;
    if ((flags & KV_ENTRY_SHARED) != 0) {
        struct kv_shared *shared = plan->shared;
        if (shared != NULL) {
            shared->refs += 1;
        } else {
            shared = &kv_block_new(plan->text)->shared;
        }
        word = (uint64_t)(uintptr_t)shared;
    }
    store_u64(at, word);
}

bool kv_entry_patch(struct kv_entry *entry, const struct kv_entry_plan *plan, uint64_t *text_bytes)
{
    unsigned flags = kv_entry_flags(entry);
    unsigned form = (flags & KV_ENTRY_VALUE_FORM) >> 2;
    /* The type stays too, because the store counts its keys by type. */
    unsigned kept = KV_ENTRY_LAYOUT | KV_ENTRY_TYPE | KV_ENTRY_RAW;
    if (((flags ^ plan->flags) & kept) != 0 || form == 3) {
        return false;
    }
    size_t old_text_size = inline_size(entry, form);
    size_t size = plan->size - plan->text.size + old_text_size;
    bool borrows = (uintptr_t)plan->text.data - (uintptr_t)entry < size;
    if (borrows || kv_size_class(size) != kv_size_class(plan->size)) {
        return false;
    }
    char *at = entry->bytes;
    entry->word = plan->version | (uint64_t)plan->flags << 48;
    if ((flags & KV_ENTRY_EXPIRES) != 0) {
        store_u48(at, plan->expire_ms);
        at += 6;
    }
    at += (size_t)1 << (flags & KV_ENTRY_KEY_WIDTH);
    uint16_t text_size = (uint16_t)plan->text.size;
    memcpy(at, &text_size, (size_t)1 << form);
    at += ((size_t)1 << form) + plan->key.size;
    slice_copy(at, plan->text);
    kv_entry_seal(entry, plan->flaw);
    *text_bytes += plan->text.size - old_text_size;
    return true;
}

bool kv_entry_overwrite(struct kv_entry *entry, const struct kv_entry_plan *plan)
{
    size_t size = entry_size(entry);
    if (kv_size_class(size) != kv_size_class(plan->size)) {
        return false;
    }
    if (plan->from == entry) {
        entry_set_expiry(entry, plan->expire_ms, plan->version);
        kv_entry_seal(entry, plan->flaw);
        return true;
    }
    uintptr_t begin = (uintptr_t)entry;
    uintptr_t key = (uintptr_t)plan->key.data;
    uintptr_t text = (uintptr_t)plan->text.data;
    if (key - begin < size || text - begin < size) {
        return false;
    }
    if (((kv_entry_flags(entry) | plan->flags) & KV_ENTRY_SHARED) != 0) {
        return false; /* the new text may lie in the old block */
    }
    plan_write(plan, entry);
    kv_entry_seal(entry, plan->flaw);
    return true;
}

/* The rounded size stays the same, so what follows the expiry has room to move. */
static void entry_set_expiry(struct kv_entry *entry, uint64_t expire_ms, uint64_t version)
{
    ASSERT(version <= KV_U48_MAX);
    size_t had = (kv_entry_flags(entry) & KV_ENTRY_EXPIRES) != 0 ? 6 : 0;
    size_t has = expire_ms != KV_NO_EXPIRY ? 6 : 0;
    size_t tail = entry_size(entry) - KV_ENTRY_HEADER_BYTES - had;
    unsigned flags = kv_entry_flags(entry) & ~(unsigned)(KV_ENTRY_EXPIRES | KV_ENTRY_STAMPED);
    if (had != has) {
        memmove(entry->bytes + has, entry->bytes + had, tail);
    }
    if (has != 0) {
        flags |= KV_ENTRY_EXPIRES;
        store_u48(entry->bytes, expire_ms);
    }
    entry->word = version | (uint64_t)flags << 48;
}

void kv_entry_set_version(struct kv_entry *entry, uint64_t version)
{
    uint16_t flaw = kv_entry_flaw(entry);
    entry->word = (entry->word & ~(KV_U48_MAX | (uint64_t)KV_ENTRY_STAMPED << 48)) | version;
    kv_entry_seal(entry, flaw);
}

void kv_entry_free(struct kv_entry *entry)
{
    ASSERT(entry != NULL);
    if ((kv_entry_flags(entry) & KV_ENTRY_SHARED) != 0) {
        shared_unref(entry);
    }
    mem_free_sized(entry, kv_size_class(entry_size(entry)));
}

static void store_u48(char *at, uint64_t value)
{
    ASSERT(value <= KV_U48_MAX);
    store_u32(at, (uint32_t)value);
    store_u16(at + 4, (uint16_t)(value >> 32));
}

/* ── moving ──────────────────────────────────────────────────────────────────────────────────── */

size_t kv_entry_own_bytes(const struct kv_entry *entry)
{
    return kv_size_class(entry_size(entry));
}

void kv_entry_set_shared(struct kv_entry *entry, struct kv_shared *shared)
{
    store_u64((char *)(uintptr_t)entry_value_at(entry), (uint64_t)(uintptr_t)shared);
}

/* ── blocks ──────────────────────────────────────────────────────────────────────────────────── */

static void shared_unref(const struct kv_entry *entry)
{
    struct items_large *large = kv_entry_large(entry);
    if (large != NULL) {
        items_large_unref(large);
    } else {
        kv_block_unref(entry_block(entry));
    }
}

bool kv_entry_has_room(const struct kv_entry *entry, size_t size)
{
    const struct kv_block *block = kv_entry_block(entry);
    return block != NULL &&
           (size <= block->size || kv_block_memory(size) == kv_block_memory(block->size));
}

/* What others share stays as it is. */
size_t kv_entry_write(struct kv_entry *entry, size_t offset, struct slice part)
{
    struct kv_block *block = entry_block(entry);
    if (block->shared.refs > 1) {
        block->shared.refs -= 1;
        block = kv_block_copy(block);
        store_u64((char *)(uintptr_t)entry_value_at(entry), (uint64_t)(uintptr_t)&block->shared);
    }
    size_t old_size = block->size;
    kv_block_write(block, offset, part);
    return block->size - old_size;
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

static const char *entry_value_at(const struct kv_entry *entry)
{
    struct slice key = kv_entry_key_slice(entry);
    return key.data + key.size;
}

static struct kv_shared *entry_shared(const struct kv_entry *entry)
{
    ASSERT((kv_entry_flags(entry) & KV_ENTRY_SHARED) != 0);
    /* A word has no size of its own before the key. */
    const char *sizes = kv_entry_sizes(entry);
    unsigned width = kv_entry_flags(entry) & KV_ENTRY_KEY_WIDTH;
    const char *word = sizes + ((size_t)1 << width) + kv_size_load(sizes, width);
    return (struct kv_shared *)(uintptr_t)load_u64(word);
}

static struct kv_block *entry_block(const struct kv_entry *entry)
{
    ASSERT(kv_entry_type(entry) == KV_STRING);
    return (struct kv_block *)entry_shared(entry);
}

struct kv_block *kv_entry_block(const struct kv_entry *entry)
{
    bool is_long =
        (kv_entry_flags(entry) & KV_ENTRY_SHARED) != 0 && kv_entry_type(entry) == KV_STRING;
    return is_long ? entry_block(entry) : NULL;
}

struct items_large *kv_entry_large(const struct kv_entry *entry)
{
    bool is_large =
        (kv_entry_flags(entry) & KV_ENTRY_SHARED) != 0 && kv_entry_type(entry) != KV_STRING;
    return is_large ? (struct items_large *)entry_shared(entry) : NULL;
}

void kv_entry_set_large(struct kv_entry *entry, struct items_large *large)
{
    struct kv_shared *old = entry_shared(entry);
    ASSERT(old->refs > 1 && large->shared.refs == 1);
    old->refs -= 1;
    kv_entry_set_shared(entry, &large->shared);
}

/* Size of inline text. */
static size_t inline_size(const struct kv_entry *entry, unsigned form)
{
    unsigned width = kv_entry_flags(entry) & KV_ENTRY_KEY_WIDTH;
    return kv_size_load(kv_entry_sizes(entry) + ((size_t)1 << width), form);
}

static size_t entry_size(const struct kv_entry *entry)
{
    unsigned form = (kv_entry_flags(entry) & KV_ENTRY_VALUE_FORM) >> 2;
    const char *at = entry_value_at(entry);
    size_t value_size = form < 2    ? inline_size(entry, form)
                        : form == 3 ? sizeof(uint64_t)
                                    : kv_stub_size(at);
    return (size_t)(at - (const char *)entry) + value_size;
}

size_t kv_entry_value_size(const struct kv_entry *entry)
{
    unsigned flags = kv_entry_flags(entry);
    unsigned form = (flags & KV_ENTRY_VALUE_FORM) >> 2;
    if (form != 3) {
        return inline_size(entry, form);
    }
    if ((flags & KV_ENTRY_SHARED) != 0) {
        const struct items_large *large = kv_entry_large(entry);
        return large != NULL ? items_large_bytes(large) : entry_block(entry)->size;
    }
    struct kv_scratch scratch;
    return kv_entry_value(entry, &scratch).size;
}

int kv_entry_key_compare(const struct kv_entry *a, const struct kv_entry *b)
{
    return slice_compare(kv_entry_key_slice(a), kv_entry_key_slice(b));
}

struct slice kv_entry_key(const struct kv_entry *entry)
{
    return kv_entry_key_slice(entry);
}

void kv_entry_check_part(const struct kv_entry *entry, size_t offset, size_t size)
{
    if (entry != NULL && UNLIKELY((kv_entry_flags(entry) & KV_ENTRY_SHARED) != 0)) {
        kv_block_check(entry_block(entry), offset, size);
    }
}

struct slice kv_entry_value(const struct kv_entry *entry, struct kv_scratch *scratch)
{
    if (UNLIKELY((kv_entry_flags(entry) & KV_ENTRY_SHARED) != 0)) {
        kv_block_check(entry_block(entry), 0, UINT32_MAX);
    }
    return kv_entry_value_unchecked(entry, scratch);
}

static __attribute__((noinline)) struct slice text_of_word(const struct kv_entry *entry,
                                                           struct kv_scratch *scratch)
{
    ASSERT(!kv_entry_is_stub(entry));
    if ((kv_entry_flags(entry) & KV_ENTRY_SHARED) != 0) {
        const struct kv_block *block = entry_block(entry);
        return slice_make(block->bytes, block->size);
    }
    size_t size = text_from_i64((int64_t)load_u64(entry_value_at(entry)), scratch->bytes);
    return slice_make(scratch->bytes, size);
}

struct slice kv_entry_value_unchecked(const struct kv_entry *entry, struct kv_scratch *scratch)
{
    unsigned form = (kv_entry_flags(entry) & KV_ENTRY_VALUE_FORM) >> 2;
    return form < 2 ? slice_make(entry_value_at(entry), inline_size(entry, form))
                    : text_of_word(entry, scratch);
}

uint64_t kv_entry_version(const struct kv_entry *entry)
{
    return kv_word_version(entry->word);
}

uint64_t kv_entry_touched(const struct kv_entry *entry)
{
    if (kv_entry_is_stub(entry)) {
        return kv_stub_of(entry).touched;
    }
    const struct items_large *large = kv_entry_large(entry);
    return large != NULL && large->touched != 0 ? large->touched : kv_entry_version(entry);
}

uint64_t kv_entry_expire_ms(const struct kv_entry *entry)
{
    return kv_entry_expiry(entry);
}

enum kv_type kv_entry_type(const struct kv_entry *entry)
{
    return kv_flags_type(kv_entry_flags(entry));
}

enum kv_encoding kv_entry_encoding(const struct kv_entry *entry)
{
    unsigned flags = kv_entry_flags(entry);
    if ((flags & KV_ENTRY_RAW) != 0 || (flags & KV_ENTRY_SHARED) != 0) {
        return KV_ENCODING_RAW;
    }
    struct kv_scratch scratch;
    struct slice value = kv_entry_value(entry, &scratch);
    int64_t number;
    if (value.size < TEXT_I64_BYTES_MAX && text_to_i64(value, &number)) {
        return KV_ENCODING_INT;
    }
    return value.size <= KV_EMBSTR_MAX ? KV_ENCODING_EMBSTR : KV_ENCODING_RAW;
}

size_t kv_entry_memory(const struct kv_entry *entry)
{
    size_t size = kv_size_class(entry_size(entry));
    if ((kv_entry_flags(entry) & KV_ENTRY_SHARED) != 0) {
        size += kv_entry_large(entry) != NULL ? items_large_size(kv_entry_type(entry))
                                              : kv_block_memory(entry_block(entry)->size);
    }
    return size;
}

size_t kv_entry_memory_with_trees(const struct kv_entry *entry)
{
    const struct items_large *large = kv_entry_large(entry);
    return kv_entry_memory(entry) +
           (large == NULL ? 0 : items_large_memory(large) - items_large_size(large->type));
}

size_t kv_entry_data_bytes(const struct kv_entry *entry)
{
    if (kv_entry_is_stub(entry)) {
        return kv_stub_of(entry).data_bytes;
    }
    const struct items_large *large = kv_entry_large(entry);
    return kv_entry_memory(entry) + (large == NULL ? 0 : large->trees_bytes);
}
