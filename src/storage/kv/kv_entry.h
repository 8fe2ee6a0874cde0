/*
 * kv_entry.h — one key with its value: a single allocation with a compact header.
 *
 *    0  u64  version (low 48 bits) and flags (high 16 bits)
 *    8  u16  seal (kv_checksum.h)
 *   10  u48  expiry in milliseconds          only with KV_ENTRY_EXPIRES
 *       u8 | u16 | u32  key size             width by KV_ENTRY_KEY_WIDTH
 *       u8 | u16 | u32  value size           only of inline text, and of a stub
 *       key
 *       value: inline text, a 64-bit integer, a pointer to a kv_shared, or a stub's
 *              (kv_cold_value_stub.h)
 *
 * The second of its last use stands in the bits that the version does not need (KV_ENTRY_STAMPED):
 *
 *   47 46   45 ........ 22   21 ........ 0
 *   scale   second           version         each step of the scale gives the five lowest bits of
 *                                            the second to the version
 *
 * So it takes no memory, and is exact for the first four million writes to a partition.  It is a
 * hint, no contents: replicas differ in it.
 *
 * An integer is kept in binary when that is shorter than its text.  Text over KV_INLINE_VALUE_MAX
 * bytes lives in a block of its own (kv_shared_long_string.h), so that copies kept for views share
 * it.  A small collection is text (packed_encoding.h), a large one is shared like long text
 * (items_large_value.h).
 *
 * What an entry will look like is computed first (struct kv_entry_plan); the same plan either fills
 * a new allocation or overwrites an old entry that rounds to the same size.  Every allocation is
 * made in the allocator's own size classes, so sizes never have to be asked back from it.
 *
 * Read next: kv_entry.c, kv_table.h.
 */
#pragma once

#include "base/compiler.h"
#include "base/endian.h"
#include "storage/kv/kv_store.h"

enum {
    KV_INLINE_VALUE_MAX = 4096, /* longer text gets a block of its own */
    KV_INTEGER_KEY_MAX = 255,   /* under a longer key an integer stays text */
    KV_EMBSTR_MAX = 44,         /* Redis's bound for "embstr" */
};

/* 48 bits: versions and expiries. */
#define KV_U48_MAX ((UINT64_C(1) << 48) - 1)

enum {
    KV_ENTRY_KEY_WIDTH = 3 << 0,  /* log2 of the bytes of the key size */
    KV_ENTRY_VALUE_FORM = 3 << 2, /* 0, 1: inline text, log2 of the bytes of its size; 3: a word */
    KV_ENTRY_STUB = 2 << 2,       /* the value is on disk; the bit is set in a word, too */
    KV_ENTRY_WORD = 3 << 2,       /* the value is 8 bytes: an integer, or a pointer to a block */
    KV_ENTRY_EXPIRES = 1 << 4,    /* has an expiry */
    KV_ENTRY_RAW = 1 << 5,        /* modified in place: OBJECT ENCODING says raw */
    KV_ENTRY_SHARED = 1 << 6,     /* the word is a pointer to what entries share */
    KV_ENTRY_REFERENCED = 1 << 7, /* it was used since the hand of kv_disk_tier.c has passed */
    KV_ENTRY_TYPE_SHIFT = 8,      /* 3 bits (kv_type_flags) */
    KV_ENTRY_TYPE = 7 << KV_ENTRY_TYPE_SHIFT,
    KV_ENTRY_STAMPED = 1 << 11,    /* the version shares its bits with a time */
    KV_ENTRY_GENERATION = 1 << 12, /* kv_expiry.c: which wheel holds its item */
    KV_ENTRY_COLLECTED = 1 << 13,  /* kv_expiry.c: handed out, a retry item is in the wheel */
    KV_ENTRY_USES_SHIFT = 14,      /* 2 bits: its uses, or its age (kv_evict.c) */
    KV_ENTRY_USES = 3 << KV_ENTRY_USES_SHIFT,
    /* The last code of a type.  Never in a partition's table: the key does not exist. */
    KV_ENTRY_TOMBSTONE = KV_ENTRY_TYPE | KV_ENTRY_RAW,
    KV_ENTRY_MARKS = KV_ENTRY_GENERATION | KV_ENTRY_COLLECTED,
    KV_ENTRY_LAYOUT = KV_ENTRY_KEY_WIDTH | KV_ENTRY_VALUE_FORM | KV_ENTRY_EXPIRES | KV_ENTRY_SHARED,
};

static_assert(KV_TYPES <= 14, "entries have room for codes up to 13");

enum {
    KV_STAMP_SHIFT = 22,
    KV_STAMP_BITS = 24,
    KV_STAMP_SCALE_SHIFT = KV_STAMP_SHIFT + KV_STAMP_BITS,
    KV_STAMP_SCALES = 4,
    KV_STAMP_STEP_BITS = 5,
};

struct kv_entry {
    uint64_t word; /* version and flags */
    uint16_t seal;
    char bytes[];
};

enum { KV_ENTRY_HEADER_BYTES = offsetof(struct kv_entry, bytes) };

/* What an entry's word may point to: begins a kv_block, or the items_large of a collection. */
struct kv_shared {
    uint32_t refs; /* entries that point here */
};

/* The rounded size of an allocation: jemalloc's classes (multiples of 16 up to 128, then four per
 * doubling). */
static inline size_t kv_size_class(size_t size)
{
    if (size <= 128) {
        return (size + 15) & ~(size_t)15;
    }
    size_t step = (size_t)1 << (64 - __builtin_clzll(size - 1) - 3);
    return (size + step - 1) & ~(step - 1);
}

static inline unsigned kv_entry_flags(const struct kv_entry *entry)
{
    return (unsigned)(entry->word >> 48);
}

static inline bool kv_entry_is_stub(const struct kv_entry *entry)
{
    return UNLIKELY((kv_entry_flags(entry) & KV_ENTRY_VALUE_FORM) == KV_ENTRY_STUB);
}

static inline bool kv_entry_is_tombstone(const struct kv_entry *entry)
{
    return (kv_entry_flags(entry) & KV_ENTRY_TOMBSTONE) == KV_ENTRY_TOMBSTONE;
}

/* Only strings are raw, so beside another type that flag adds 7 to the code. */
static inline unsigned kv_type_flags(enum kv_type type)
{
    return type > 7 ? (type - 7) << KV_ENTRY_TYPE_SHIFT | KV_ENTRY_RAW
                    : type << KV_ENTRY_TYPE_SHIFT;
}

static inline enum kv_type kv_flags_type(unsigned flags)
{
    unsigned code = (flags & KV_ENTRY_TYPE) >> KV_ENTRY_TYPE_SHIFT;
    return LIKELY(code == KV_STRING) || (flags & KV_ENTRY_RAW) == 0 ? code : code + 7;
}

static inline void kv_entry_set_marks(struct kv_entry *entry, unsigned marks)
{
    entry->word = (entry->word & ~((uint64_t)KV_ENTRY_MARKS << 48)) | (uint64_t)marks << 48;
}

static inline unsigned kv_entry_uses(const struct kv_entry *entry)
{
    return kv_entry_flags(entry) >> KV_ENTRY_USES_SHIFT;
}

static inline void kv_entry_set_uses(struct kv_entry *entry, unsigned uses)
{
    entry->word = (entry->word & ~((uint64_t)KV_ENTRY_USES << 48)) |
                  (uint64_t)uses << (48 + KV_ENTRY_USES_SHIFT);
}

static inline uint64_t kv_word_version_mask(uint64_t word)
{
    unsigned scale = (word >> KV_STAMP_SCALE_SHIFT) % KV_STAMP_SCALES;
    uint64_t mask = (UINT64_C(1) << (KV_STAMP_SHIFT + scale * KV_STAMP_STEP_BITS)) - 1;
    return (word >> 48 & KV_ENTRY_STAMPED) != 0 ? mask : KV_U48_MAX;
}

static inline uint64_t kv_word_version(uint64_t word)
{
    return word & kv_word_version_mask(word);
}

/* KV_STAMP_SCALES and more: the version leaves no room. */
static inline uint64_t kv_stamp_scale(uint64_t version)
{
    uint64_t scale = 0;
    for (version >>= KV_STAMP_SHIFT; version != 0; version >>= KV_STAMP_STEP_BITS) {
        scale += 1;
    }
    return scale;
}

/* It was used in this second; 0: nobody knows when. */
static inline void kv_entry_stamp(const struct kv_entry *entry, uint64_t now_s)
{
    uint64_t word = entry->word;
    if ((word >> 48 & KV_ENTRY_STAMPED) == 0) {
        uint64_t scale = kv_stamp_scale(word & KV_U48_MAX);
        if (UNLIKELY(scale >= KV_STAMP_SCALES || now_s == 0)) {
            return;
        }
        word |= (uint64_t)KV_ENTRY_STAMPED << 48 | scale << KV_STAMP_SCALE_SHIFT;
    }
    uint64_t mask = ((UINT64_C(1) << KV_STAMP_SCALE_SHIFT) - 1) & ~kv_word_version_mask(word);
    ((struct kv_entry *)(uintptr_t)entry)->word = (word & ~mask) | (now_s << KV_STAMP_SHIFT & mask);
}

/* A command has found it. */
static inline void kv_entry_use(const struct kv_entry *entry, uint64_t now_s)
{
    ((struct kv_entry *)(uintptr_t)entry)->word |= (uint64_t)KV_ENTRY_REFERENCED << 48;
    kv_entry_stamp(entry, now_s);
}

static inline uint64_t kv_load_u48(const char *at)
{
    return load_u32(at) | (uint64_t)load_u16(at + 4) << 32;
}

/* The expiry, KV_NO_EXPIRY when there is none. */
static inline uint64_t kv_entry_expiry(const struct kv_entry *entry)
{
    return (kv_entry_flags(entry) & KV_ENTRY_EXPIRES) != 0 ? kv_load_u48(entry->bytes) : 0;
}

static inline bool kv_entry_is_expired(const struct kv_entry *entry, uint64_t now_ms)
{
    return (kv_entry_flags(entry) & KV_ENTRY_EXPIRES) != 0 && kv_load_u48(entry->bytes) <= now_ms;
}

/* Where the sizes begin. */
static inline const char *kv_entry_sizes(const struct kv_entry *entry)
{
    return entry->bytes + ((kv_entry_flags(entry) & KV_ENTRY_EXPIRES) != 0 ? 6 : 0);
}

static inline size_t kv_size_load(const char *at, unsigned width)
{
    if (LIKELY(width == 0)) {
        return (unsigned char)*at;
    }
    return width == 1 ? load_u16(at) : load_u32(at);
}

static inline struct slice kv_entry_key_slice(const struct kv_entry *entry)
{
    unsigned flags = kv_entry_flags(entry);
    const char *at = kv_entry_sizes(entry);
    unsigned width = flags & KV_ENTRY_KEY_WIDTH;
    unsigned form = (flags & KV_ENTRY_VALUE_FORM) >> 2;
    size_t skip = ((size_t)1 << width) + (form == 3 ? 0 : (size_t)1 << form);
    return (struct slice){ at + skip, kv_size_load(at, width) };
}

static inline bool kv_entry_has_key(const struct kv_entry *entry, struct slice key)
{
    struct slice own = kv_entry_key_slice(entry);
    return slice_equal(own, key);
}

/* ── making and changing entries ─────────────────────────────────────────────────────────────── */

struct kv_block;

struct kv_entry_plan {
    struct slice key;            /* borrowed */
    struct slice text;           /* borrowed: what goes inline or into a new block */
    uint64_t word;               /* the integer */
    struct kv_shared *shared;    /* what is there and is to be shared, or NULL */
    const struct kv_entry *from; /* the entry all this was taken from, or NULL */
    uint64_t expire_ms;
    uint64_t version;
    unsigned flags;
    uint16_t flaw; /* of the seal of `from` */
    size_t size;   /* bytes of the entry, not rounded */
};

/* `flags`: KV_ENTRY_RAW, KV_ENTRY_TOMBSTONE, a type other than KV_STRING (then the value is packed
 * text) and the marks, or 0. */
void kv_entry_plan(struct kv_entry_plan *plan, struct slice key, struct slice value,
                   uint64_t expire_ms, uint64_t version, unsigned flags);
/* The same key and value as `entry` (whose memory it borrows), with the given expiry and version.
 */
void kv_entry_plan_from(struct kv_entry_plan *plan, const struct kv_entry *entry,
                        uint64_t expire_ms, uint64_t version);
/* A collection in trees; the entry gets a share of it. */
void kv_entry_plan_large(struct kv_entry_plan *plan, struct slice key, struct items_large *large,
                         uint64_t expire_ms, uint64_t version);
/* Likewise a long text.  `flags`: KV_ENTRY_RAW or 0. */
void kv_entry_plan_block(struct kv_entry_plan *plan, struct slice key, struct kv_block *block,
                         uint64_t expire_ms, uint64_t version, unsigned flags);
/* The block of a long text; NULL: it is none. */
struct kv_block *kv_entry_block(const struct kv_entry *entry);
/* An entry of no table that has the same value, and keeps it as it is; for kv_entry_free.  Of a
 * stub another stub. */
struct kv_entry *kv_entry_share(const struct kv_entry *entry);
struct kv_entry *kv_entry_new(const struct kv_entry_plan *plan);
/* Frees the entry and its share of what it points to. */
void kv_entry_free(struct kv_entry *entry);
/* The hot path of kv_entry_overwrite: only the value's text differs from the entry's in size or
 * bytes, and everything else of the layout is the same.  Adds to *text_bytes what it grew by. */
[[nodiscard]] bool kv_entry_patch(struct kv_entry *entry, const struct kv_entry_plan *plan,
                                  uint64_t *text_bytes);
/* Overwrites in place when the plan rounds to the same size and does not borrow from the entry
 * (or is nothing but the entry itself with another expiry and version). */
[[nodiscard]] bool kv_entry_overwrite(struct kv_entry *entry, const struct kv_entry_plan *plan);

/* It has no stamp then. */
void kv_entry_set_version(struct kv_entry *entry, uint64_t version);

/* What is allocated for the entry itself, without a long text or a large value. */
size_t kv_entry_own_bytes(const struct kv_entry *entry);
/* Its long text or its large value has moved there. */
void kv_entry_set_shared(struct kv_entry *entry, struct kv_shared *shared);

size_t kv_entry_value_size(const struct kv_entry *entry); /* of its text, or of all members */
/* Puts another one in the place of an entry's large collection, which was its alone. */
void kv_entry_set_large(struct kv_entry *entry, struct items_large *large);
/* Whether it has a text with a block of its own that can become so long. */
bool kv_entry_has_room(const struct kv_entry *entry, size_t size);
/* Then: writes over part of it, zeros in between; returns by how much it has grown. */
size_t kv_entry_write(struct kv_entry *entry, size_t offset, struct slice part);
/* Orders by key bytes: < 0, 0, > 0. */
int kv_entry_key_compare(const struct kv_entry *a, const struct kv_entry *b);
