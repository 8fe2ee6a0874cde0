/*
 * wait_condition.h — what a blocking command waits for (types/generic/blocking.h).
 */
#pragma once

#include "storage/values/stream.h"

/* The numbers stand in frames between nodes. */
enum wait_kind {
    WAIT_LIST = 0,
    WAIT_ZSET = 1,
    WAIT_STREAM = 2, /* XREAD: an entry behind an id; it takes nothing away */
    WAIT_GROUP = 3,  /* XREADGROUP: an entry that the group has not seen */
};

/* What a command wants of one key. */
struct wait_condition {
    enum wait_kind kind;
    struct slice key;
    uint64_t count;               /* it takes at most so many; 0: all */
    struct slice group, consumer; /* WAIT_GROUP */
    bool claims;                  /* WAIT_GROUP: also what has been pending for min_idle_ms */
    uint64_t min_idle_ms;
    bool is_after_last; /* WAIT_STREAM: "$", which is not known yet */
    struct stream_id after;
};

/* A request that may have to wait. */
struct blocking {
    uint64_t timeout_ms;             /* 0: for ever */
    uint32_t first_key, keys;        /* the arguments that it waits for */
    struct wait_condition condition; /* what they have in common; blocking_condition has the rest */
};
