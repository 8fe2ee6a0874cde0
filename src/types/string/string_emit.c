/*
 * string_emit.c — strings, bitmaps and HyperLogLogs as commands (types.h).
 *
 * A HyperLogLog travels as bytes, since servers differ in when they make one dense.
 */
#include "services/propagate/types.h"

enum {
    HLL_CACHE_AT = 8, /* the cached cardinality ends the header */
    HLL_HEADER_BYTES = 16,
    PATCH_BYTES = 16,
    PATCH_COST_BYTES = 64, /* of its command, without the key */
};

static void emit_range(struct emitter *emitter, size_t offset, struct slice part)
{
    emit_command(emitter, "SETRANGE");
    emit_number(emitter, (int64_t)offset);
    emit_word(emitter, part);
}

static bool is_hll(struct slice value)
{
    return value.size >= HLL_HEADER_BYTES && memcmp(value.data, "HYLL", 4) == 0;
}

/* PFCOUNT writes its result into the value, even on a Redis replica.  Unless that is undone, the
 * replica goes on answering it after the registers have changed. */
static void reset_hll_cache(struct emitter *emitter, struct slice hll)
{
    emit_range(emitter, HLL_CACHE_AT,
               slice_make(hll.data + HLL_CACHE_AT, HLL_HEADER_BYTES - HLL_CACHE_AT));
}

/* The first patch from *at on in which two values of one size differ; empty: there is none. */
static struct slice patch_find(struct slice was, struct slice value, size_t *at)
{
    for (; *at < value.size; *at += PATCH_BYTES) {
        size_t size = value.size - *at < PATCH_BYTES ? value.size - *at : PATCH_BYTES;
        if (memcmp(was.data + *at, value.data + *at, size) != 0) {
            return slice_make(value.data + *at, size);
        }
    }
    return slice_from("");
}

/* False: the whole value is shorter than its patches, and nothing was written. */
static bool patch_hll(struct emitter *emitter, struct slice was, struct slice value)
{
    size_t commands = 1;
    for (size_t at = 0; patch_find(was, value, &at).size > 0; at += PATCH_BYTES) {
        commands += 1;
    }
    if (commands * (PATCH_COST_BYTES + emitter->key.size) > value.size) {
        return false;
    }
    reset_hll_cache(emitter, value);
    for (size_t at = 0; --commands > 0; at += PATCH_BYTES) {
        struct slice patch = patch_find(was, value, &at);
        emit_range(emitter, at, patch);
    }
    return true;
}

void propagate_string(struct emitter *emitter, const struct kv_entry *old, struct slice value,
                      uint64_t expire_ms)
{
    struct kv_scratch scratch;
    if (old != NULL && is_hll(value) && kv_entry_value_size(old) == value.size &&
        patch_hll(emitter, kv_entry_value(old, &scratch), value)) {
        return;
    }
    emit_command(emitter, "SET");
    emit_word(emitter, value);
    if (expire_ms != KV_NO_EXPIRY) {
        emit_text(emitter, "PXAT");
        emit_number(emitter, (int64_t)expire_ms);
    }
    emitter->expire_ms = expire_ms;
}

void propagate_string_part(struct emitter *emitter, const struct kv_entry *old, size_t offset,
                           struct slice part)
{
    struct kv_scratch scratch;
    struct slice was = old == NULL ? slice_from("") : kv_entry_value_unchecked(old, &scratch);
    if (part.size == 0 && offset > was.size) { /* an empty SETRANGE would not pad the value */
        offset -= 1;
        part = slice_make("", 1);
    }
    if (part.size == 0 && old != NULL) {
        return;
    }
    if (is_hll(was)) {
        kv_entry_check_part(old, 0, HLL_HEADER_BYTES);
        reset_hll_cache(emitter, was);
    }
    if (offset == was.size) {
        emit_command(emitter, "APPEND");
        emit_word(emitter, part);
    } else {
        emit_range(emitter, offset, part);
    }
}
