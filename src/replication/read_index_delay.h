/*
 * read_index_delay.h — decides when a node requests a read index, so that more waiting reads can
 * share one request.  The identifiers call this delay `gathering`.
 *
 * A read index request costs two nodes as much as several reads do.  So while each iteration of the
 * event loop brings more reads, and the last request served more than one, the loop polls its
 * sockets again before it sends the request.  It never sleeps for that.  A later request is as good
 * as an earlier one, because it is still sent after its reads have arrived.
 *
 * The module is pure: reads are counted by their ids (replica.h), and the caller supplies the time.
 */
#pragma once

#include <stdint.h>

enum { GATHERING_NS_MAX = 500000 };

struct gathering {
    /* The id of the newest read in the previous iteration of the event loop. */
    uint64_t seen_id;
    /* The time at which the current delay of the read index request began.  It is valid while is_on
     * is set. */
    uint64_t began_ns;
    /* True if the read index request is delayed in this iteration of the event loop, to collect
     * more reads. */
    bool is_on;
    /* True if the last read index request served more than one read. */
    bool were_several;
};

/* Decides, once per iteration of the event loop, whether to delay the read index request.  Reads up
 * to `asked_id` are covered by earlier requests, and reads up to `newest_id` have arrived. */
static inline void gathering_turn(struct gathering *gathering, uint64_t asked_id,
                                  uint64_t newest_id, uint64_t now_ns)
{
    bool has_grown = newest_id > asked_id && newest_id != gathering->seen_id;
    gathering->seen_id = newest_id;
    gathering->began_ns = gathering->is_on ? gathering->began_ns : now_ns;
    gathering->is_on =
        has_grown && gathering->were_several && now_ns - gathering->began_ns < GATHERING_NS_MAX;
    if (newest_id > asked_id && !gathering->is_on) {
        gathering->were_several = newest_id - asked_id > 1;
    }
}
