/*
 * txn_step_wire.c — see txn_step_wire.h.
 */
#include "wire/txn_step_wire.h"

#include "base/compiler.h"
#include "base/endian.h"

/* The field step.shift, the log2 of the number of partitions covered, is encoded in the same varint
 * as the flags, from this bit upwards. */
enum { SHIFT_AT = 8 };
/* The bit for `only_reads` in the first varint of an operation, above its kind and flag. */
enum { ONLY_READS = 64 };

void step_write(struct buffer *to, const struct step *step)
{
    buffer_append_varint(to, step->kind);
    store_u64(buffer_reserve(to, sizeof(uint64_t)), step->id.process);
    to->size += sizeof(uint64_t);
    const uint64_t numbers[] = { step->id.number, step->stamp,
                                 step->grant,     step->count,
                                 step->index,     step->timeout_ms,
                                 step->now_ms,    step->flags | step->shift << SHIFT_AT };
    for (size_t i = 0; i < ARRAY_COUNT(numbers); i++) {
        buffer_append_varint(to, numbers[i]);
    }
    buffer_append_slice(to, step->body);
}

bool step_read(struct slice bytes, struct step *out)
{
    struct wire wire = wire_of(bytes);
    out->kind = wire_below(&wire, STEP_KINDS);
    struct slice process = wire_bytes(&wire, sizeof(uint64_t));
    out->id.process = wire.has_failed ? 0 : load_u64(process.data);
    out->id.number = wire_number(&wire);
    out->stamp = wire_number(&wire);
    out->grant = wire_number(&wire);
    out->count = wire_number(&wire);
    out->index = wire_number(&wire);
    out->timeout_ms = wire_below(&wire, UINT32_MAX);
    out->now_ms = wire_number(&wire);
    uint32_t flags = wire_below(&wire, (STEP_SHIFT_MAX + 1) << SHIFT_AT);
    out->shift = flags >> SHIFT_AT;
    out->flags = flags % (1 << SHIFT_AT);
    out->body = wire.left;
    return !wire.has_failed && out->flags < STEP_FLAGS_END && out->now_ms <= EXPIRE_MS_MAX;
}

void step_reply_write(struct buffer *to, const struct step_reply *reply)
{
    const uint64_t numbers[] = { reply->status,  reply->stamp,  reply->grant, reply->now_ms,
                                 reply->applied, reply->logged, reply->flags };
    for (size_t i = 0; i < ARRAY_COUNT(numbers); i++) {
        buffer_append_varint(to, numbers[i]);
    }
    if ((reply->flags & STEP_HAS_WAITED) != 0) {
        buffer_append_varint(to, reply->awaited);
    }
    if ((reply->flags & STEP_HAS_OFFSET) != 0) {
        buffer_append_varint(to, reply->version_offset);
    }
    buffer_append_slice(to, reply->body);
}

bool step_reply_read(struct slice bytes, struct step_reply *out)
{
    struct wire wire = wire_of(bytes);
    out->status = wire_below(&wire, STEP_STATUSES);
    out->stamp = wire_number(&wire);
    out->grant = wire_number(&wire);
    out->now_ms = wire_number(&wire);
    out->applied = wire_number(&wire);
    out->logged = wire_number(&wire);
    out->flags = wire_below(&wire, STEP_REPLY_FLAGS_END);
    out->awaited = (out->flags & STEP_HAS_WAITED) != 0 ? wire_number(&wire) : 0;
    out->version_offset = (out->flags & STEP_HAS_OFFSET) != 0 ? wire_number(&wire) : 0;
    out->body = wire.left;
    return !wire.has_failed && out->now_ms <= EXPIRE_MS_MAX;
}

void operation_write(struct buffer *to, const struct operation *operation)
{
    buffer_append_varint(to, (uint64_t)operation->kind << 1 | operation->flag |
                                 (operation->only_reads ? ONLY_READS : 0));
    buffer_append_sized(to, operation->text);
    buffer_append_varint(to, operation->number);
}

bool operation_next(struct wire *wire, struct operation *out)
{
    if (wire->left.size == 0) {
        return false;
    }
    uint32_t head = wire_below(wire, 2 * ONLY_READS);
    if (head % ONLY_READS >> 1 >= OPERATION_KINDS) {
        wire_fail(wire);
        return false;
    }
    out->kind = head % ONLY_READS >> 1;
    out->only_reads = head >= ONLY_READS;
    out->flag = (head & 1) != 0;
    out->text = wire_text(wire);
    out->number = wire_number(wire);
    return !wire->has_failed;
}
