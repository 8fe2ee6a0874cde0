/*
 * pieces.h — effects that are too large for one entry go into the log piece by piece.
 *
 * Each step logs a few megabytes and waits for their commit, so reads, heartbeats and other groups
 * go on.  Pieces change no key (command/effect.h).  One last append, which the caller makes of
 * pieces_parts, applies them in all partitions at once; a leader that never gets there has done
 * nothing.
 *
 * The effects hold only for the keys as they were.  So the group's writes have to wait meanwhile,
 * and nothing of it expires or is evicted.  Should a key change all the same, the pieces are void.
 *
 * Read next: overlay.h.
 */
#pragma once

#include "partition/shard.h"

struct pieces;

/* Whether finished effects need this, beside so many bytes of answers. */
bool pieces_are_needed(const struct effects *effects, size_t answers_bytes);
/* Takes over the bodies of the effects. */
struct pieces *pieces_begin(struct shard *shard, struct effects *effects);
void pieces_end(struct pieces *pieces);

enum pieces_state { PIECES_GO_ON, PIECES_APPLIED, PIECES_VOID };
/* The group is drained. */
enum pieces_state pieces_step(struct pieces *pieces, struct replica *replica);
/* After PIECES_APPLIED: the parts that take the place of the effects' own; returns how many. */
uint32_t pieces_parts(const struct pieces *pieces, const struct effects_part **out);
