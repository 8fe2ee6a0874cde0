/*
 * topk.c — see topk.h.
 */
#include "storage/values/topk.h"

#include "base/compare.h"
#include "base/murmur.h"
#include "storage/values/sketch_encoding.h"

struct bucket {
    uint32_t fingerprint, count;
};

enum {
    /* The arrays of the heap.  Each entry has a tag, which is 0 if it is unused, and otherwise its
     * fingerprint with the lowest bit set.  A search reads only the tags. */
    ENTRIES = TOPK_BUCKETS + 1,
    TAGS,
    ARRAYS,

    LINE_TAGS = CACHE_LINE_BYTES / sizeof(uint32_t),
    FINGERPRINT_SEED = 1919,
    /* The number of rows whose cache misses may overlap. */
    BATCH_ROWS = 16,
    SMALL_BYTES = 8 << 10,
};

/* ── decay: it uses only the basic operations of doubles, which are the same on all machines ─── */

/* Returns a uniform number from 0 to below 1.  The mixing is that of SplitMix64. */
static double draw(struct topk *topk)
{
    topk->draws = (topk->draws + 1) % (UINT64_C(1) << TOPK_DRAWS_BITS);
    uint64_t bits = topk->draws * UINT64_C(0x9e3779b97f4a7c15);
    bits = (bits ^ bits >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    bits = (bits ^ bits >> 27) * UINT64_C(0x94d049bb133111eb);
    return (double)(int64_t)((bits ^ bits >> 31) >> 11) * 0x1p-53;
}

/* Returns a count from which on decay^count is below e^-40, and so vanishes beside 1.  The decay
 * must be below 1. */
static double horizon(double decay)
{
    return 40 / (1 - decay);
}

static double power(double base, uint32_t exponent)
{
    double result = exponent % 2 != 0 ? base : 1;
    while ((exponent /= 2) > 0) {
        base *= base;
        const double factors[] = { 1, base };
        result *= factors[exponent % 2];
    }
    return result;
}

/* Returns how many of `trials` trials fail before the first succeeds, if each fails with the
 * probability `miss`.  That is the highest exponent at which `miss` stays above a uniform number,
 * and a binary search finds it. */
static uint32_t misses(double miss, uint32_t trials, double uniform)
{
    double squares[32];
    uint32_t levels = 0, count = 0;
    while (trials >> levels > 0 && miss > uniform) {
        squares[levels++] = miss;
        miss *= miss;
    }
    for (double all = 1; levels-- > 0;) {
        if (all * squares[levels] > uniform) {
            all *= squares[levels];
            count += 1u << levels;
        }
    }
    return count < trials ? count : trials;
}

/* Wears down another item's bucket with `trials` occurrences of an item.  If its count reaches 0,
 * returns the number of occurrences from that one on, and otherwise 0. */
static uint32_t wear_down(struct topk *topk, struct bucket *bucket, uint32_t trials)
{
    if (topk->decay == 1) {
        uint32_t count = bucket->count;
        bucket->count -= (uint32_t)min_u64(count, trials);
        return trials >= count ? trials - count + 1 : 0;
    }
    if (bucket->count >= horizon(topk->decay)) {
        return 0;
    }
    for (; trials > 0; trials--) {
        trials -= misses(1 - power(topk->decay, bucket->count), trials, draw(topk));
        if (trials == 0 || --bucket->count == 0) {
            break;
        }
    }
    return trials;
}

/* ── buckets ─────────────────────────────────────────────────────────────────────────────────── */

/* Finds and prefetches the item's buckets in up to BATCH_ROWS rows, from `first` on.  Returns their
 * number. */
static ALWAYS_INLINE uint32_t locate(const struct sketch *sketch, struct slice item, uint32_t first,
                                     uint32_t *out)
{
    uint32_t width = (uint32_t)topk_of(sketch)->width;
    uint32_t count = (uint32_t)min_u64(topk_of(sketch)->depth - first, BATCH_ROWS);
    for (uint32_t i = 0; i < count; i++) {
        out[i] = (first + i) * width + murmur_hash_32(item, first + i) % width;
        sketch_prefetch(sketch, TOPK_BUCKETS, out[i], sizeof(struct bucket));
    }
    return count;
}

/* Returns the item's new count in the bucket, or 0 if the bucket stays another item's. */
static uint32_t bucket_add(struct sketch *sketch, uint32_t place, uint32_t fingerprint,
                           uint32_t increment)
{
    struct bucket bucket;
    struct sparse_edit edit = sketch_edit(sketch, TOPK_BUCKETS, place, sizeof(bucket));
    memcpy(&bucket, edit.cell, sizeof(bucket));
    if (bucket.count > 0 && bucket.fingerprint != fingerprint) {
        increment = wear_down(topk_of(sketch), &bucket, increment);
    }
    bool is_own = bucket.count == 0 || bucket.fingerprint == fingerprint;
    if (is_own) {
        bucket.fingerprint = fingerprint;
        bucket.count = (uint32_t)min_u64((uint64_t)bucket.count + increment, UINT32_MAX);
    }
    memcpy(edit.cell, &bucket, sizeof(bucket));
    sparse_edit_end(edit);
    return is_own ? bucket.count : 0;
}

/* ── the heap ────────────────────────────────────────────────────────────────────────────────── */

/* A slot is stored XORed with the position, so that a heap of zeros has k different slots. */
struct topk_entry topk_entry_at(const struct sketch *sketch, uint32_t position)
{
    struct topk_entry entry;
    memcpy(&entry, sketch_cell(sketch, ENTRIES, position, sizeof(entry)), sizeof(entry));
    entry.slot ^= position;
    return entry;
}

void topk_entry_put(struct sketch *sketch, uint32_t position, struct topk_entry entry)
{
    uint32_t tag = entry.span != 0 ? entry.fingerprint | 1 : 0;
    entry.slot ^= position;
    sketch_set_cell(sketch, ENTRIES, position, sizeof(entry), &entry);
    sketch_set_cell(sketch, TAGS, position, sizeof(tag), &tag);
}

static bool line_has(const char *tags, uint32_t tag)
{
    uint32_t matches = 0;
    for (size_t i = 0; i < LINE_TAGS; i++) {
        matches += load_u32(tags + i * sizeof(tag)) == tag;
    }
    return matches > 0;
}

enum finding { ABSENT, FOUND, TOO_MANY_ALIKE };

/* Searches the heap from its end, where the most frequent items are. */
static enum finding find(const struct sketch *sketch, struct slice item, uint32_t fingerprint,
                         uint32_t *out_position)
{
    uint32_t k = (uint32_t)topk_of(sketch)->k, tag = fingerprint | 1, alike = 0;
    for (uint32_t line = (k + LINE_TAGS - 1) / LINE_TAGS; line-- > 0;) {
        const char *tags = sketch_cell(sketch, TAGS, line, CACHE_LINE_BYTES);
        for (size_t i = line_has(tags, tag) ? LINE_TAGS : 0; i-- > 0;) {
            *out_position = line * LINE_TAGS + (uint32_t)i;
            if (load_u32(tags + i * sizeof(tag)) != tag || *out_position >= k) {
                continue;
            }
            struct topk_entry entry = topk_entry_at(sketch, *out_position);
            if (entry.span == item.size + 1 && slice_equal(sketch_text(sketch, entry.slot), item)) {
                return FOUND;
            }
            if (++alike == TOPK_ALIKE_MAX) {
                return TOO_MANY_ALIKE;
            }
        }
    }
    return ABSENT;
}

/* Stores an entry at `start`, or below it.  As in Redis, the entry passes an equal count only in
 * its first step, and never rises if its count has fallen. */
static void sink(struct sketch *sketch, uint32_t start, struct topk_entry entry)
{
    uint32_t k = (uint32_t)topk_of(sketch)->k, position = start;
    for (uint32_t below; (below = 2 * position + 1) < k; position = below) {
        struct topk_entry child = topk_entry_at(sketch, below);
        struct topk_entry sibling = below + 1 < k ? topk_entry_at(sketch, below + 1) : child;
        if (sibling.count < child.count) {
            child = sibling;
            below += 1;
        }
        if (child.count > entry.count || (child.count == entry.count && position != start)) {
            break;
        }
        topk_entry_put(sketch, position, child);
    }
    topk_entry_put(sketch, position, entry);
}

/* Puts an item into the heap in place of `least`, which is its root. */
static enum topk_outcome admit(struct sketch *sketch, struct slice item, struct topk_entry entry,
                               struct topk_entry least, struct buffer *expelled)
{
    struct slice old = sketch_text(sketch, least.slot);
    if (item.size > old.size &&
        !sketch_text_fits(sketch, slice_make(item.data, item.size - old.size))) {
        return TOPK_TEXTS_FULL;
    }
    if (expelled != NULL) {
        expelled->size = 0;
        buffer_append_slice(expelled, old);
    }
    entry.slot = least.slot;
    sketch_set_text(sketch, entry.slot, item);
    sink(sketch, 0, entry);
    return least.span != 0 ? TOPK_EXPELLED : TOPK_COUNTED;
}

/* ── items ───────────────────────────────────────────────────────────────────────────────────── */

enum topk_outcome topk_add(struct sketch *sketch, struct slice item, uint32_t increment,
                           struct buffer *expelled)
{
    struct topk_entry entry = { murmur_hash_32(item, FINGERPRINT_SEED),
                                .span = (uint32_t)item.size + 1 };
    uint32_t places[BATCH_ROWS], position = 0;
    for (uint32_t row = 0; row < topk_of(sketch)->depth; row += BATCH_ROWS) {
        for (uint32_t i = 0, count = locate(sketch, item, row, places); i < count; i++) {
            uint32_t counted = bucket_add(sketch, places[i], entry.fingerprint, increment);
            entry.count = counted > entry.count ? counted : entry.count;
        }
    }
    struct topk_entry least = topk_entry_at(sketch, 0);
    if (entry.count < least.count) {
        return TOPK_COUNTED;
    }
    enum finding finding = find(sketch, item, entry.fingerprint, &position);
    if (finding == FOUND) {
        entry.slot = topk_entry_at(sketch, position).slot;
        sink(sketch, position, entry);
    }
    return finding == ABSENT ? admit(sketch, item, entry, least, expelled) : TOPK_COUNTED;
}

bool topk_has(const struct sketch *sketch, struct slice item)
{
    uint32_t position = 0;
    return find(sketch, item, murmur_hash_32(item, FINGERPRINT_SEED), &position) == FOUND;
}

/* As in Redis, a listed item counts 0 once all its buckets have fallen below the heap's root. */
uint32_t topk_estimate(const struct sketch *sketch, struct slice item)
{
    uint32_t fingerprint = murmur_hash_32(item, FINGERPRINT_SEED), most = 0;
    uint32_t places[BATCH_ROWS];
    for (uint32_t row = 0; row < topk_of(sketch)->depth; row += BATCH_ROWS) {
        for (uint32_t i = 0, count = locate(sketch, item, row, places); i < count; i++) {
            struct bucket bucket;
            memcpy(&bucket, sketch_cell(sketch, TOPK_BUCKETS, places[i], sizeof(bucket)),
                   sizeof(bucket));
            most = bucket.fingerprint == fingerprint && bucket.count > most ? bucket.count : most;
        }
    }
    return most > 0 && most < topk_entry_at(sketch, 0).count && topk_has(sketch, item) ? 0 : most;
}

static uint64_t heap_levels(const struct topk *topk)
{
    return 64 - (uint64_t)__builtin_clzll(topk->k);
}

/* A bucket decays at most once for each occurrence, and only from below the horizon. */
uint64_t topk_steps(const struct topk *topk, struct slice item, uint64_t increment)
{
    uint64_t decays =
        increment > 1 && topk->decay < 1 ? min_u64(increment, (uint64_t)horizon(topk->decay)) : 0;
    return (topk->depth + TOPK_ALIKE_MAX) * sketch_hash_steps(item) + topk->depth * decays +
           topk->k / LINE_TAGS + 2 * heap_levels(topk);
}

/* ── the kind ────────────────────────────────────────────────────────────────────────────────── */

static uint32_t layout(const void *header, uint64_t sizes[SKETCH_ARRAYS_MAX])
{
    const struct topk *topk = header;
    sizes[TOPK_BUCKETS] = topk->depth > TOPK_DEPTH_MAX || topk->k > TOPK_K_MAX
                              ? UINT64_MAX
                              : sketch_product(topk->width, topk->depth * sizeof(struct bucket));
    uint64_t k = min_u64(topk->k, TOPK_K_MAX);
    sizes[ENTRIES] = k * sizeof(struct topk_entry);
    sizes[TAGS] = (k + LINE_TAGS - 1) / LINE_TAGS * CACHE_LINE_BYTES;
    bool is_valid = k > 0 && topk->width > 0 && topk->depth > 0 && topk->decay > 0 &&
                    topk->decay <= 1 && topk->draws >> TOPK_DRAWS_BITS == 0;
    return is_valid ? ARRAYS : 0;
}

static uint64_t steps(const void *header, const struct sketch_record *record)
{
    return topk_steps(header, record->text, record->number);
}

static bool apply(struct sketch *sketch, const struct sketch_record *record)
{
    bool is_good = record->kind == TOPK_INCREMENT && record->number <= TOPK_INCREMENT_MAX &&
                   record->text.size <= SKETCH_TEXT_BYTES_MAX &&
                   steps(sketch->header, record) <= SKETCH_STEPS_MAX;
    if (is_good) {
        (void)topk_add(sketch, record->text, (uint32_t)record->number, NULL);
    }
    return is_good;
}

static uint64_t item_pages(const void *header)
{
    const struct topk *topk = header;
    uint64_t bytes =
        topk->width * topk->depth * sizeof(struct bucket) + topk->k * sizeof(struct topk_entry);
    return bytes <= SMALL_BYTES ? 0 : topk->depth + 2 * heap_levels(topk);
}

static const struct sketch_kind kind = {
    .header_bytes = sizeof(struct topk),
    .bytes_max = SKETCH_BYTES_MAX,
    .layout = layout,
    .apply = apply,
    .steps = steps,
    .item_pages = item_pages,
};

const struct value_ops topk_value_ops = { SKETCH_VALUE_OPS(kind, struct topk) };
