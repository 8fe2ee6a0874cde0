/*
 * stream_rows.h — the rows of a stream's trees (stream.h), as they stand in memory, in snapshots
 * and in the log: never change one.
 *
 *   ranked     order: milliseconds    key: number of the rest
 *              value: u8 slot of the names, a value for each of them
 *                     u8 0, varint fields, and for each name and value
 *
 *   members    order: number of a group or consumer (0: the stream itself), 21 bits; table, 3 bits;
 *              of PENDING and OWNED the id's milliseconds in units of 8, 40 bits (STREAM_TIME_MAX:
 *              that or more), so that the order alone nearly always finds a row
 *
 *   0          HEAD       key: none       u64 last (2), max_deleted (2), added, numbers
 *   0          NAMES      key: u8 slot    u64 entries up to these milliseconds may use it,
 *                                         varint fields, their names
 *   0          GROUPS     key: name       u64 number, last (2), i64 read
 *   group      CONSUMERS  key: name       u64 number, i64 seen_ms, active_ms
 *   group      NUMBERS    key: consumer's number   its name
 *   group      PENDING    key: id         varint owner, delivered_ms, times
 *   consumer   OWNED      key: id         nothing
 *
 * Since cluster version 0.3, and only in streams that have used them:
 *
 *   group      INDEXES    key: none       nothing: the group has the next rows
 *   group      INDEXES    key: delivered_ms, id     nothing; ordered by that time, as PENDING is
 *   0          INDEXES    idempotent ids; the low bits of the order are an enum stream_idmp_table:
 *     SETTINGS      key: none                  u64 duration_s, size, added, duplicates
 *     BY_NAME       key: producer, the iid     u64 id (2)
 *     BY_PRODUCER   key: producer, id          the iid
 *     BY_TIME       key: id                    producer: the number of its bytes, and those
 *     NEWEST        key: id                    nothing; one for each producer
 *
 * Names and values are a varint and bytes.  In keys a number is bytes whose order is that of the
 * numbers: one below 248 is a byte; a larger one is a byte of 247 more than it has bytes, and
 * these, the highest first.  An id is two numbers.
 */
#pragma once

#include "storage/values/stream.h"

enum stream_table {
    STREAM_HEAD,
    STREAM_NAMES,
    STREAM_GROUPS,
    STREAM_CONSUMERS,
    STREAM_NUMBERS,
    STREAM_PENDING,
    STREAM_OWNED,
    STREAM_INDEXES,
};

enum stream_idmp_table { IDMP_SETTINGS, IDMP_BY_NAME, IDMP_BY_PRODUCER, IDMP_BY_TIME, IDMP_NEWEST };

enum {
    STREAM_NAMES_MAX = 16, /* slots: an entry with other names looks at all */
    STREAM_NUMBER_BYTES_MAX = 9,
    STREAM_KEY_BYTES_MAX = 2 * STREAM_NUMBER_BYTES_MAX,
    STREAM_HEAD_BYTES = 6 * 8,
    STREAM_GROUP_BYTES = 4 * 8,
    STREAM_CONSUMER_BYTES = 3 * 8,
    STREAM_IDMP_BYTES = 4 * 8,
    STREAM_TABLE_SHIFT = 40,
    STREAM_OWNER_SHIFT = 43,
    STREAM_TIME_SHIFT = 3,
};
#define STREAM_TIME_MAX ((UINT64_C(1) << STREAM_TABLE_SHIFT) - 1)

/* Where a table begins; the next one begins at that of table + 1. */
static inline uint64_t stream_order(uint64_t number, unsigned table)
{
    return (number << STREAM_OWNER_SHIFT) + ((uint64_t)table << STREAM_TABLE_SHIFT);
}

static inline uint64_t stream_time_order(struct stream_id id)
{
    uint64_t time = id.ms >> STREAM_TIME_SHIFT;
    return time < STREAM_TIME_MAX ? time : STREAM_TIME_MAX;
}

/* Returns the byte after it. */
char *stream_number_write(char *to, uint64_t number);
/* NULL: these bytes are none. */
const char *stream_number_read(const char *from, const char *end, uint64_t *out);
static inline const char *stream_id_read(const char *from, const char *end, struct stream_id *out)
{
    from = stream_number_read(from, end, &out->ms);
    return from == NULL ? NULL : stream_number_read(from, end, &out->seq);
}
