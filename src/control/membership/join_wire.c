/*
 * join_wire.c — see join_wire.h.
 */
#include "control/membership/join_wire.h"

#include "base/assert.h"
#include "base/endian.h"
#include "base/wire_reader.h"
#include "meta/user_list.h"

enum {
    JOIN_FORMAT = 1,
    JOIN_FORMAT_WITH_FAMILIES = 2,
    ASK_HEADER_BYTES = 1 + 4,
    WELCOME_HEADER_BYTES = 1 + 16 + 8 + 4,
};

static void text_write(struct slice text, struct buffer *out)
{
    char size[2];
    ASSERT(text.size <= UINT16_MAX);
    store_u16(size, (uint16_t)text.size);
    buffer_append(out, size, sizeof(size));
    buffer_append_slice(out, text);
}

static struct slice text_read(struct wire *wire)
{
    return wire_bytes(wire, wire_fixed(wire, 2));
}

/* Sets the header's first byte to the format number, and appends the header and any rules of the
 * option `together`. */
static void header_write(char *header, size_t size, struct slice families, struct buffer *out)
{
    header[0] = families.size > 0 ? JOIN_FORMAT_WITH_FAMILIES : JOIN_FORMAT;
    buffer_append(out, header, size);
    if (families.size > 0) {
        text_write(families, out);
    }
}

static bool header_skip(struct wire *wire, size_t size, struct slice *out_families)
{
    uint64_t format = wire_fixed(wire, 1);
    (void)wire_bytes(wire, size - 1);
    *out_families = format == JOIN_FORMAT_WITH_FAMILIES ? text_read(wire) : slice_from("");
    return !wire->has_failed && (format == JOIN_FORMAT || out_families->size > 0);
}

void join_ask_encode(const struct join_question *question, struct buffer *out)
{
    char header[ASK_HEADER_BYTES];
    store_u32(header + 1, question->partitions);
    header_write(header, sizeof(header), question->together, out);
    text_write(question->password, out);
    members_change_encode(MEMBER_ADD, &question->member, out);
}

bool join_ask_decode(struct slice body, struct join_question *out_question)
{
    struct wire wire = wire_of(body);
    if (!header_skip(&wire, ASK_HEADER_BYTES, &out_question->together)) {
        return false;
    }
    enum member_change change;
    out_question->partitions = load_u32(body.data + 1);
    out_question->password = text_read(&wire);
    return !wire.has_failed && members_change_decode(wire.left, &change, &out_question->member) &&
           change == MEMBER_ADD;
}

void join_welcome_encode(const struct join_welcome *welcome, struct buffer *out)
{
    char header[WELCOME_HEADER_BYTES];
    memcpy(header + 1, welcome->cluster_id, 16);
    store_u64(header + 17, welcome->hash_seed);
    store_u32(header + 25, welcome->partitions);
    header_write(header, sizeof(header), slice_from(welcome->families.text), out);
    meta_state_encode(&welcome->members, welcome->users, out);
}

bool join_welcome_decode(struct slice body, struct join_welcome *out_welcome)
{
    static const uint8_t none[16];
    struct wire wire = wire_of(body);
    struct slice families;
    if (!header_skip(&wire, WELCOME_HEADER_BYTES, &families) ||
        families_parse(families, &out_welcome->families) != NULL) {
        return false;
    }
    memcpy(out_welcome->cluster_id, body.data + 1, 16);
    out_welcome->hash_seed = load_u64(body.data + 17);
    out_welcome->partitions = load_u32(body.data + 25);
    uint32_t partitions = out_welcome->partitions;
    bool is_count = partitions >= PARTITIONS_MIN && partitions <= PARTITIONS_MAX &&
                    (partitions & (partitions - 1)) == 0;
    return is_count && memcmp(out_welcome->cluster_id, none, sizeof(none)) != 0 &&
           meta_state_decode(wire.left, &out_welcome->members, &out_welcome->users);
}

void join_key_encode(const struct peer_key *key, struct buffer *out)
{
    buffer_append_byte(out, (char)key->rank);
    buffer_append(out, key->bytes, sizeof(key->bytes));
}

bool join_key_decode(struct slice *body, struct peer_key *out_key)
{
    struct wire wire = wire_of(*body);
    unsigned rank = (unsigned)wire_fixed(&wire, 1);
    struct slice bytes = wire_bytes(&wire, sizeof(out_key->bytes));
    if (wire.has_failed || !peer_key_is_shared(rank)) {
        return false;
    }
    out_key->rank = (enum peer_key_rank)rank;
    memcpy(out_key->bytes, bytes.data, bytes.size);
    *body = wire.left;
    return true;
}
