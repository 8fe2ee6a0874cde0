/*
 * workspace.h — what one attempt knows: copies of keys, and a *part* for each participant.
 */
#pragma once

#include "db/overlay/remote.h"
#include "request/exec/txn/coordinator/txn_request.h"
#include "wire/step.h"

struct runner;
struct txns;

/* A key of the workspace. */
struct copy {
    struct slice key; /* in the arena */
    uint64_t hash;
    struct part *part;
    enum { COPY_WANTED, COPY_HERE, COPY_THERE } state;
    bool was_there;    /* in its partition, when it was read */
    bool is_asked_for; /* whole, in this round */
    bool only_reads;   /* it has a read lock */
    bool is_of_script, is_written_by_script;
    uint32_t here_from;         /* calls before this one went to where it lay */
    struct txn_request *finder; /* whose run has asked for it; NULL: it was declared */
    uint64_t due_ms;            /* when it or one of its fields expires, as it was read; 0: never */
    uint64_t changed_after_ms;  /* it was changed after this time of a run; 0: that is not so */
    uint64_t cost;              /* of fetching it whole */
    uint64_t rent;              /* what the calls on it have cost so far */
};

/* A call that was sent to where its keys lie. */
struct shipment {
    struct slice call, reply, messages; /* in the arena; reply.size 0: it is under way */
    bool is_deferred; /* its script has gone on as if it had succeeded, and it has not come back */
};

/* What the workspace has of one group; of one partition, if its shift is 0. */
struct part {
    struct answer_taker taker;
    struct list in_replied;
    struct batch *batch;
    uint32_t partition;    /* that its steps are sent to: the first that was asked for */
    uint32_t shift;        /* of the smallest range that holds all that were */
    uint64_t grant, count; /* step.h */
    uint64_t read_index;   /* the lowest of its replies; before them, one known as committed */
    uint64_t applied;      /* at its last one */
    /* That its keys have got.  Until that is known the lowest that it can be, which lies between
     * their earlier and their later ones all the same. */
    uint64_t version;
    uint64_t version_offset; /* struct kv_import_record */
    enum step_kind step;     /* the last one that was sent */
    bool is_asked;           /* anything at all */
    bool is_awaited;         /* its reply is due */
    bool is_wanted;          /* in the next round */
    uint32_t unheard;        /* at so many touches in a row nothing had come from its leader */
    uint64_t stuck_hash;     /* of the one key that it cannot lock; 0: that is not the trouble */
    bool is_used, is_written;
    bool wants_counts, has_counts, wants_names, has_names, has_readout;
    struct txn_request *user;                  /* the last one */
    struct txn_request *finder;                /* whose run has last asked it for something */
    struct buffer operations;                  /* of this round */
    struct buffer shipped;                     /* u32 numbers of the shipments among them */
    struct buffer resp;                        /* the reply as it came */
    struct buffer results;                     /* of one that comes in parts */
    struct buffer checks;                      /* plain.c: the body of its CHECK */
    struct plain_call *unanswered, *last_call; /* likewise */
    struct buffer shares;                      /* the effects of its other partitions (step.h) */
    struct buffer effects;                     /* of `partition` */
    size_t sent, sending;                      /* of those */
    uint64_t leader;     /* by_key.c: it stands for all partitions of this node; or 0 */
    struct wire said;    /* by_key.c: in `resp` */
    uint64_t *counts;    /* in the arena: keys by database */
    struct slice *lists; /* listing.c; in the arena, as their bytes */
    uint32_t lists_count;
};

struct workspace {
    struct remote remote;
    struct txns *txns;
    struct batch *batch;
    struct workspace *next_spare;
    struct runner *runner; /* owned: of the run that is under way, or has paused */
    struct kv *kv;         /* owned: the copies of all partitions ... */
    struct kv **kvs;       /* ... or, owned, one for each: LANE_WIDE */
    uint32_t uses;         /* of `kv` */
    struct arena arena;
    struct part **parts; /* owned, and each of them: `parts_count` in use, then spare ones */
    uint32_t parts_count, parts_made;
    uint16_t *part_of; /* owned: place in `parts` plus one, by partition >> shift */
    uint32_t shift;
    struct copy **copies; /* owned: a hash table of what lies in the arena */
    uint32_t copies_count, copies_capacity;
    struct shipment *shipments; /* owned */
    uint32_t shipments_count, shipments_capacity;
    uint32_t deferred;                      /* of those */
    uint32_t first_shipment, next_shipment; /* of the request that runs; in this run */
    struct buffer patterns;   /* sized: all partitions were asked for the names that match these */
    struct plain_call *calls; /* in the arena: all in their order, until plain_end */
    struct buffer messages;
    struct buffer versions; /* that the answer has left open: struct effects_version */
    /* Times of leaders, and 0 until one has replied (clock.c): that of the request that runs, the
     * latest one, and the latest ones at which keys, and partitions as a whole, were read. */
    uint64_t now_ms, newest_ms, fetched_ms, listed_ms;
    bool has_seen_later;   /* this run has used a key that was changed after its time */
    uint32_t lists_count;  /* listing.c: that each part is asked for */
    uint64_t names_due_ms; /* the first expiry among the names that have come; 0: none */
    uint64_t flushes;
    uint64_t growth_bytes;                /* of the data, by the requests that have run */
    uint32_t names_allowed, names_wanted; /* partitions, in this run */
    bool is_incomplete;                   /* this run lacks the reply of a shipment */
    bool is_in_script;                    /* the command that runs is a script's call ... */
    bool has_matches;                     /* ... or a KEYS whose names are here */
    bool is_preview;                      /* it is not this request's turn yet */
    bool has_shipped_write;               /* the request that runs */
    bool needs_more;                      /* room on the disks: it does more than remove */
    bool promotes;                        /* its one request does */
    bool is_splitting;                    /* a command is running in parts */
    uint64_t unanswered;                  /* shipments that a run has gone on without */
    /* The attempt has to begin again: as it is, with plan.fetches_all, in LANE_WIDE. */
    bool must_repeat, must_fetch, must_widen;
    uint64_t furthest, stalls; /* calls that a run was sure of; runs since that got no further */
    uint64_t asks, guesses, calls_repeated; /* of the request that runs: operations, and runs */
    const char *error;                      /* it cannot go on */
};
