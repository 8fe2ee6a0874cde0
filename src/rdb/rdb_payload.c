/*
 * rdb_payload.c — see rdb_payload.h.
 */
#include "rdb/rdb_payload.h"

#include "base/assert.h"
#include "base/crc64.h"
#include "base/endian.h"

enum { VERSION_BYTES = 2, CRC_BYTES = 8, FOOTER_BYTES = VERSION_BYTES + CRC_BYTES };

void rdb_payload_restamp(char *payload, size_t size)
{
    ASSERT(size >= FOOTER_BYTES);
    char *crc = payload + size - CRC_BYTES;
    store_u16(crc - VERSION_BYTES, RDB_VERSION);
    store_u64(crc, crc64(0, payload, size - CRC_BYTES));
}

void rdb_payload_end(struct buffer *out, size_t start)
{
    (void)buffer_reserve(out, FOOTER_BYTES);
    out->size += FOOTER_BYTES;
    rdb_payload_restamp(out->data + start, out->size - start);
}

bool rdb_payload_is_whole(struct slice payload)
{
    return payload.size >= FOOTER_BYTES && load_u64(payload.data + payload.size - CRC_BYTES) ==
                                               crc64(0, payload.data, payload.size - CRC_BYTES);
}

struct slice rdb_payload_value(struct slice payload)
{
    ASSERT(payload.size >= FOOTER_BYTES);
    return slice_make(payload.data, payload.size - FOOTER_BYTES);
}
