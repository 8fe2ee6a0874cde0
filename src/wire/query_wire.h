/*
 * query_wire.h — the frames in which a node asks another for a part of a search.
 *
 * They travel over the CLIENT link that the asking node dialed, and begin with the part's u64 id.
 *
 * Read next: request/exec/query/queries.h, docs/internals/FORMAT-WIRE.md.
 */
#pragma once

#include "command/command.h"
#include "search/definitions.h"
#include "search/index/index.h"

enum {
    PEER_FRAME_QUERY = 150,
    PEER_FRAME_QUERY_ANSWER = 151,
    PEER_FRAME_QUERY_CANCEL = 152,
    PEER_FRAME_QUERY_TAKEN = 153
};

/* Both enums go to other nodes: never renumber. */
enum round_kind {
    ROUND_CHECK, /* nothing but the check of the definition */
    ROUND_STATISTICS,
    ROUND_HITS,
    ROUND_INFO,
    ROUND_KEYS,
    ROUND_CURSOR, /* sent only with FEATURE_CURSORS */
    ROUND_KINDS,
};

enum part_status {
    PART_WAITING, /* at its barrier */
    PART_WORKING,
    PART_CHUNK, /* the next bytes of a long answer */
    /* The others end it. */
    PART_DONE,     /* with its answer */
    PART_FAILED,   /* with an error for the client */
    PART_OUTDATED, /* with the current definition; empty: there is none */
    /* Refusals, with the partitions for which another replica should be asked. */
    PART_UNAVAILABLE,
    PART_BUILDING,
    PART_NO_ROOM,
    PART_DAMAGED,
    PART_NO_STEMMER, /* sent only with FEATURE_NO_STEMMER */
    PART_STATUSES,
};

/* FT.CURSOR */
struct cursor_call {
    uint64_t id;
    uint32_t rows; /* of this page and later ones; 0: as before */
    bool deletes;
    struct slice user;
};

/* It borrows all that it points to. */
struct query_call {
    enum round_kind kind;
    struct index_definition definition; /* id 0: the asker knows none */
    struct slice statistics;            /* u64 sums; empty: those of `partitions` */
    uint32_t argc;
    const struct slice *argv; /* the client's command; the index is argv[1] */
    struct index_partitions partitions;
    /* The cluster version by which all parts read the command.  Nodes learn of an upgrade at
     * different times, so it is the coordinator's. */
    uint8_t version;
    struct cursor_call cursor; /* of ROUND_CURSOR */
};

/* `count` is the number of the cluster's partitions.  The readers take untrusted bytes. */
void query_call_write(const struct query_call *call, uint32_t count, struct buffer *out);
MUST_USE bool query_call_read(struct slice bytes, uint32_t count, struct command_args *args,
                              struct query_call *out);
void query_partitions_write(const struct index_partitions *set, uint32_t count, struct buffer *out);
MUST_USE bool query_partitions_read(struct slice bytes, uint32_t count,
                                    struct index_partitions *out);

/* These take the range of a group (sharding/group_number.h).  `among` NULL: all. */
bool query_partitions_meet(const struct index_partitions *set, uint32_t first, uint32_t width);
void query_partitions_add(struct index_partitions *set, const struct index_partitions *among,
                          uint32_t first, uint32_t width);
