/*
 * string_emit.c — strings, bitmaps and HyperLogLogs as commands (db/emit.h).
 *
 * A HyperLogLog travels as bytes, since servers differ in when they make one dense.
 */
#include "db/emit.h"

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

bool string_may_be_patched(struct slice value)
{
    return is_hll(value);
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
    kv_entry_check_part(emitter->change->entry, 0, was.size);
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

/* The end comes first, so that the copy makes room once. */
static void emit_pieces(struct emitter *emitter, struct slice value)
{
    for (size_t end = value.size, begin; end > 0; end = begin) {
        begin = end > emitter->piece_bytes ? end - emitter->piece_bytes : 0;
        emit_range(emitter, begin, slice_make(value.data + begin, end - begin));
    }
}

bool string_emit(const struct items *before, const struct items *after, struct emitter *out)
{
    struct slice value = after->text;
    if (before == NULL && out->piece_bytes > 0 && value.size > out->piece_bytes) {
        emit_pieces(out, value);
    } else if (before == NULL || !is_hll(value) || before->text.size != value.size ||
               !patch_hll(out, before->text, value)) {
        emit_command(out, "SET");
        emit_word(out, value);
        if (after->expire_ms != KV_NO_EXPIRY) {
            emit_text(out, "PXAT");
            emit_number(out, (int64_t)after->expire_ms);
        }
        out->expire_ms = after->expire_ms;
    }
    return true;
}

void string_emit_part(struct emitter *emitter)
{
    const struct key_change *change = emitter->change;
    const struct kv_entry *old = change->part->is_anew ? NULL : change->entry;
    size_t offset = change->part->offset;
    struct slice part = change->part->text;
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
