/*
 * checkpoints.h — from a replica's id and offset to a position in the stream of changes.
 *
 * The id names the position of the replica's full copy, and its offset.  A checkpoint is a later
 * pair of offset and stamp.  It saves counting the bytes from the copy on, which the backlog soon
 * no longer allows.  To lose checkpoints costs at most another full copy.
 */
#pragma once

#include "base/buffer.h"
#include "base/position.h"

struct replication_id {
    struct position start;
    bool has_field_expiries;
    uint8_t first_offset; /* 0, or 1 since FEATURE_OFFSETS_FROM_1: RedisShake never confirms 0 */
    uint8_t modules;      /* of its dialect */
};

enum { REPLICATION_ID_BYTES = 40 };

void replication_id_write(const struct replication_id *id, struct buffer *out);
/* False: it is another server's, or of a build that sends other bytes. */
MUST_USE bool replication_id_read(struct slice text, struct replication_id *out);

struct checkpoint {
    uint64_t offset, stamp;
};

/* All zero at first. */
struct checkpoints {
    struct checkpoint_row *rows; /* owned; one for each of the ids last heard of */
    uint64_t additions;
};

void checkpoints_deinit(struct checkpoints *checkpoints);
void checkpoints_add(struct checkpoints *checkpoints, const struct replication_id *id,
                     struct checkpoint point);
/* The latest at or before the offset; at worst that of the full copy. */
struct checkpoint checkpoints_find(const struct checkpoints *checkpoints,
                                   const struct replication_id *id, uint64_t offset);

/* Whether the stream is known to have come as far as the offset. */
bool checkpoints_reach(const struct checkpoints *checkpoints, const struct replication_id *id,
                       uint64_t offset);

/* For other nodes, one after the other: the id, then offset and stamp as varints. */
void checkpoint_write(const struct replication_id *id, struct checkpoint point, struct buffer *out);
void checkpoints_write(const struct checkpoints *checkpoints, struct buffer *out);
/* Adds those in untrusted bytes. */
void checkpoints_read(struct checkpoints *checkpoints, struct slice bytes);
