/*
 * group_aux.c — see group_aux.h.
 */
#include "partition/snapshot/group_aux.h"

#include "base/assert.h"
#include "base/endian.h"
#include "base/limits.h"
#include "cluster/raft/confchange.h"

enum {
    AUX_FORMAT = 1,
    AUX_HEADER_BYTES = 3,
    PLACE_FORMAT = 2,
    PLACE_BYTES = 1 + LAYOUT_BYTES + LOG_END_BYTES,
};

static_assert(PLACE_BYTES + AUX_HEADER_BYTES + RAFT_CONFIG_BYTES_MAX + SESSIONS_BYTES_MAX +
                      SESSIONS_LONG_BYTES_MAX + SESSION_CLIENTS_BYTES_MAX +
                      SESSION_CLIENTS_LONG_BYTES_MAX <=
                  SNAPSHOT_AUX_BYTES_MAX,
              "every group's aux fits into its snapshot");

void group_aux_encode_place(const struct group_place *place, struct buffer *out)
{
    if (place->layout.generation != 0 || place->end.attempt != 0) {
        char bytes[PLACE_BYTES] = { PLACE_FORMAT };
        layout_write(&place->layout, bytes + 1);
        log_end_write(&place->end, bytes + 1 + LAYOUT_BYTES);
        buffer_append(out, bytes, sizeof(bytes));
    }
}

/* False: none is there. */
static bool place_read(struct slice bytes, struct group_place *out)
{
    return bytes.size > PLACE_BYTES && bytes.data[0] == PLACE_FORMAT &&
           layout_read(bytes.data + 1, &out->layout) &&
           log_end_read(slice_make(bytes.data + 1 + LAYOUT_BYTES, LOG_END_BYTES), &out->end);
}

struct group_place group_aux_place(struct slice bytes)
{
    struct group_place place;
    return place_read(bytes, &place) ? place : (struct group_place){ .end.attempt = 0 };
}

void group_aux_encode(const struct raft_config *config, const struct sessions *sessions,
                      struct buffer *out)
{
    char *to = buffer_reserve(out, AUX_HEADER_BYTES + RAFT_CONFIG_BYTES_MAX);
    size_t size = 0;
    if (config->members_count > 0) {
        size = raft_config_encode(config, to + AUX_HEADER_BYTES);
    }
    ASSERT(size <= RAFT_CONFIG_BYTES_MAX);
    to[0] = AUX_FORMAT;
    store_u16(to + 1, (uint16_t)size);
    out->size += AUX_HEADER_BYTES + size;
    sessions_encode(sessions, out);
}

bool group_aux_decode(struct slice bytes, struct raft_config *out_config, struct sessions *sessions)
{
    struct raft_config config = { .members_count = 0 };
    *out_config = config;
    sessions_deinit(sessions);
    if (bytes.size == 0) {
        return true;
    }
    if (place_read(bytes, &(struct group_place){ .end.attempt = 0 })) {
        bytes = slice_make(bytes.data + PLACE_BYTES, bytes.size - PLACE_BYTES);
    }
    if (bytes.size < AUX_HEADER_BYTES || bytes.data[0] != AUX_FORMAT) {
        return false;
    }
    size_t size = load_u16(bytes.data + 1);
    if (size > bytes.size - AUX_HEADER_BYTES) {
        return false;
    }
    struct slice encoded = slice_make(bytes.data + AUX_HEADER_BYTES, size);
    struct slice rest = slice_make(encoded.data + size, bytes.size - AUX_HEADER_BYTES - size);
    if ((size > 0 && !raft_config_decode(encoded, &config)) || !sessions_decode(sessions, rest)) {
        return false;
    }
    *out_config = config;
    return true;
}
