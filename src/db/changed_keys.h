/*
 * changed_keys.h — the keys that one request has changed or read over an overlay.
 *
 * A script need not name its keys.  So this list is logged and remembered in front of the answer to
 * a forwarded one.  If that is repeated, its node learns which reads it has passed
 * (request/exec/forward/forward_held.c).  A key that it has only read counts too, because the reads
 * of one key keep their order.  Cluster version 0.7 lists only those that it may have changed.
 *
 *   u8 0, with which no reply begins; u8 count; for each key the low u32 of its keyspace_hash
 */
#pragma once

#include "base/endian.h"
#include "base/limits.h"
#include "base/slice.h"

enum { CHANGED_KEYS_HEAD_BYTES = 2, CHANGED_KEY_BYTES = 4 };

struct changed_keys {
    /* So many bytes are in use.  With 0 there is no list, and any key may have changed. */
    uint32_t size;
    char bytes[CHANGED_KEYS_HEAD_BYTES + CHANGED_KEYS_MAX * CHANGED_KEY_BYTES];
};

static inline void changed_keys_begin(struct changed_keys *keys)
{
    keys->size = CHANGED_KEYS_HEAD_BYTES;
    keys->bytes[0] = keys->bytes[1] = 0;
}

static inline void changed_keys_add_all(struct changed_keys *keys)
{
    keys->size = 0;
}

static inline void changed_keys_add(struct changed_keys *keys, uint64_t hash)
{
    for (size_t end = keys->size; end > CHANGED_KEYS_HEAD_BYTES; end -= CHANGED_KEY_BYTES) {
        if (load_u32(keys->bytes + end - CHANGED_KEY_BYTES) == (uint32_t)hash) {
            return;
        }
    }
    if (keys->size == 0 || keys->size == sizeof(keys->bytes)) {
        changed_keys_add_all(keys);
        return;
    }
    store_u32(keys->bytes + keys->size, (uint32_t)hash);
    keys->size += CHANGED_KEY_BYTES;
    keys->bytes[1]++;
}

/* Takes the list off the front of untrusted bytes.  The result is empty if they begin with none. */
static inline struct slice changed_keys_take(struct slice *bytes)
{
    if (bytes->size < CHANGED_KEYS_HEAD_BYTES || bytes->data[0] != 0) {
        return slice_from("");
    }
    size_t count = (uint8_t)bytes->data[1];
    size_t size = CHANGED_KEYS_HEAD_BYTES + count * CHANGED_KEY_BYTES;
    if (count > CHANGED_KEYS_MAX || size > bytes->size) {
        return slice_from("");
    }
    *bytes = slice_make(bytes->data + size, bytes->size - size);
    return slice_make(bytes->data - size, size);
}
