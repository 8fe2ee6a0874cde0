/*
 * gathering.h — when a node asks for the read index of the reads that wait.
 *
 * A question costs two nodes as much as several reads do.  So while each turn of the loop brings
 * more reads, and the last question served more than one, the loop looks at its sockets again
 * before it asks.  It never sleeps for that.  A later question is as good as an earlier one: it is
 * still asked after its reads have come.
 *
 * Pure: reads are counted by their ids (replica.h), and time comes from the caller.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { GATHERING_NS_MAX = 500000 };

struct gathering {
    uint64_t seen_id;  /* the newest read at the turn before */
    uint64_t began_ns; /* while it is on */
    bool is_on;        /* no question leaves in this turn */
    bool were_several; /* the reads of the last question */
};

/* Once a turn.  Reads up to asked_id were asked for, those up to newest_id have come. */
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
