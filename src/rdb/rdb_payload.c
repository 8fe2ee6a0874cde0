/*
 * rdb_payload.c — see rdb_payload.h.
 */
#include "rdb/rdb_payload.h"

#include "base/assert.h"
#include "base/crc64.h"
#include "base/endian.h"

enum { VERSION_BYTES = 2, CRC_BYTES = 8 };

void rdb_payload_restamp(char *payload, size_t size)
{
    ASSERT(size >= RDB_FOOTER_BYTES);
    char *crc = payload + size - CRC_BYTES;
    store_u16(crc - VERSION_BYTES, RDB_VERSION);
    store_u64(crc, crc64(0, payload, size - CRC_BYTES));
}

void rdb_payload_footer(struct buffer *out, uint64_t crc)
{
    char *to = buffer_reserve(out, RDB_FOOTER_BYTES);
    store_u16(to, RDB_VERSION);
    store_u64(to + VERSION_BYTES, crc64(crc, to, VERSION_BYTES));
    out->size += RDB_FOOTER_BYTES;
}

void rdb_payload_end(struct buffer *out, size_t start)
{
    rdb_payload_footer(out, crc64(0, out->data + start, out->size - start));
}

bool rdb_payload_is_whole(struct slice payload)
{
    return payload.size >= RDB_FOOTER_BYTES && load_u64(payload.data + payload.size - CRC_BYTES) ==
                                                   crc64(0, payload.data, payload.size - CRC_BYTES);
}

struct slice rdb_payload_value(struct slice payload)
{
    ASSERT(payload.size >= RDB_FOOTER_BYTES);
    return slice_make(payload.data, payload.size - RDB_FOOTER_BYTES);
}
