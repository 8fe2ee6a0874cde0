/*
 * staged_0_3.h — how effects are staged while cluster version 0.3 runs.
 *
 * That version gives each part a hidden key of its own: a *piece* of a large change is put by
 * PUT_RAW, and a *chunk* of a transaction stands inside its PREPARE.  These writers can go when no
 * node has to run beside 0.3.0 any more.  What they have written is read for ever (staged.h).
 */
#pragma once

#include "base/thresholds.h"
#include "db/effect.h"
#include "db/prepared.h"

static inline struct slice staged_0_3_part(struct slice effects, size_t done, size_t most)
{
    size_t left = effects.size - done;
    return slice_make(left > 0 ? effects.data + done : "", left < most ? left : most);
}

static inline uint32_t staged_0_3_count(size_t size)
{
    return (uint32_t)((size + thresholds.piece_bytes - 1) / thresholds.piece_bytes);
}

/* These two append the next part, and return how many bytes of the effects are done then. */
static inline size_t staged_0_3_append_piece(struct buffer *body, struct slice effects, size_t done,
                                             uint64_t now_ms)
{
    char room[PIECE_KEY_BYTES];
    struct slice piece = staged_0_3_part(effects, done, thresholds.piece_bytes);
    effect_append_put(body, database_piece_key(room, staged_0_3_count(done)), piece, now_ms,
                      /* raw= */ true);
    return done + piece.size;
}

static inline size_t staged_0_3_append_chunk(struct buffer *body, struct prepared record,
                                             size_t done)
{
    struct slice chunk = staged_0_3_part(record.effects, done, thresholds.txn_step_bytes);
    record.chunks = (uint32_t)(done / thresholds.txn_step_bytes);
    prepared_append(body, &record, chunk);
    return done + chunk.size;
}
