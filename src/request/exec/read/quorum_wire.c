/*
 * quorum_wire.c — see quorum_wire.h.
 */
#include "request/exec/read/quorum_wire.h"

#include "base/endian.h"
#include "base/hash.h"
#include "base/varint.h"

uint32_t quorum_config_digest(const struct raft_config *config)
{
    char bytes[RAFT_CONFIG_BYTES_MAX];
    size_t size = raft_config_encode(config, bytes);
    return (uint32_t)hash_bytes(bytes, size, 0);
}

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

size_t quorum_question_write(const struct quorum_question *question, char *to)
{
    char *at = varint_write(varint_write(to, question->id), question->group);
    store_u32(at, question->config_digest);
    at[4] = question->wants_replies ? 1 : 0;
    return (size_t)(varint_write(at + 5, question->count) - to);
}

size_t quorum_word_write(const struct quorum_word *word, char *to)
{
    char *at = varint_write(to, word->id);
    *at++ = (char)word->flags;
    at = varint_write(varint_write(at, word->term), word->index);
    at = varint_write(varint_write(at, word->commit), word->applied);
    if ((word->flags & QUORUM_WORD_CONFIG) != 0) {
        size_t size = raft_config_encode(&word->config, at + 2);
        store_u16(at, (uint16_t)size);
        at += 2 + size;
    }
    return (size_t)(varint_write(at, word->count) - to);
}

size_t quorum_value_write(const struct quorum_value *value, char *to)
{
    char *at = varint_write(to, value->version);
    store_u64(at, value->digest);
    at[8] = (char)value->flags;
    at += 9;
    if ((value->flags & QUORUM_VALUE_REPLY) != 0) {
        at = varint_write(varint_write(at, value->shown), value->reply.size);
        memcpy(at, value->reply.data, value->reply.size);
        at += value->reply.size;
    }
    return (size_t)(at - to);
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

static bool take_varint(struct slice *left, uint64_t *out)
{
    const char *end = left->data + left->size;
    const char *at = left->size > 0 ? varint_read(left->data, end, out) : NULL;
    if (at == NULL) {
        return false;
    }
    *left = slice_make(at, (size_t)(end - at));
    return true;
}

static bool take_bytes(struct slice *left, uint64_t size, struct slice *out)
{
    if (size > left->size) {
        return false;
    }
    *out = slice_make(left->data, (size_t)size);
    *left = slice_make(left->data + size, left->size - (size_t)size);
    return true;
}

static bool take_count(struct slice *left, uint32_t *out)
{
    uint64_t count = 0;
    bool is_good =
        take_varint(left, &count) && count <= left->size; /* each takes a byte at least */
    *out = (uint32_t)count;
    return is_good;
}

bool quorum_question_read(struct slice *left, struct quorum_question *out)
{
    uint64_t group = 0;
    struct slice fixed;
    *out = (struct quorum_question){ 0 };
    if (!take_varint(left, &out->id) || !take_varint(left, &group) || group > UINT32_MAX ||
        !take_bytes(left, 5, &fixed) || (uint8_t)fixed.data[4] > 1) {
        return false;
    }
    out->group = (uint32_t)group;
    out->config_digest = load_u32(fixed.data);
    out->wants_replies = fixed.data[4] != 0;
    return take_count(left, &out->count);
}

static bool take_config(struct slice *left, struct raft_config *out)
{
    struct slice size;
    struct slice bytes;
    return take_bytes(left, 2, &size) && take_bytes(left, load_u16(size.data), &bytes) &&
           raft_config_decode(bytes, out);
}

bool quorum_word_read(struct slice *left, struct quorum_word *out)
{
    struct slice flags;
    out->config.members_count = 0;
    if (!take_varint(left, &out->id) || !take_bytes(left, 1, &flags) ||
        !take_varint(left, &out->term) || !take_varint(left, &out->index) ||
        !take_varint(left, &out->commit) || !take_varint(left, &out->applied)) {
        return false;
    }
    out->flags = (uint8_t)flags.data[0];
    bool has_config = (out->flags & QUORUM_WORD_CONFIG) != 0;
    return (out->flags & ~QUORUM_WORD_FLAGS) == 0 &&
           (!has_config || take_config(left, &out->config)) && take_count(left, &out->count);
}

bool quorum_value_read(struct slice *left, struct quorum_value *out)
{
    struct slice fixed;
    uint64_t size = 0;
    *out = (struct quorum_value){ 0 };
    if (!take_varint(left, &out->version) || !take_bytes(left, 9, &fixed)) {
        return false;
    }
    out->digest = load_u64(fixed.data);
    out->flags = (uint8_t)fixed.data[8];
    bool has_reply = (out->flags & QUORUM_VALUE_REPLY) != 0;
    return (out->flags & ~QUORUM_VALUE_FLAGS) == 0 &&
           (!has_reply || (take_varint(left, &out->shown) && take_varint(left, &size) &&
                           take_bytes(left, size, &out->reply)));
}
