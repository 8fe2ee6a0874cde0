/*
 * stream_lag.h — how many entries of a stream a group has read, and how many it has before it.
 *
 * Nobody counts what was deleted between two ids.  So Redis tells the numbers where it can be sure
 * of them, and this tells the same.
 */
#pragma once

#include "storage/values/stream.h"

/* Of a stream, as long as its entries stay. */
struct stream_lag {
    struct stream_head head;
    struct stream_id first; /* 0-0: it is empty */
    uint64_t length;
    bool counts_trimmed; /* a group has read what was trimmed before it got there; false: as in
                            Redis 7.0, and before FEATURE_READ_COUNTS_TRIMMED */
};
struct stream_lag stream_lag_of(const struct items_large *stream);
/* How many entries there were up to this id, or STREAM_READ_UNKNOWN. */
int64_t stream_lag_read(const struct stream_lag *lag, struct stream_id id);
/* The group got the entry with this id. */
void stream_lag_deliver(const struct stream_lag *lag, struct stream_group *group,
                        struct stream_id id);
/* False: nobody knows. */
bool stream_lag_left(const struct stream_lag *lag, const struct stream_group *group,
                     int64_t *out_left);
