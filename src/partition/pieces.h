/*
 * pieces.h — the leader logs the drafts of a large change piece by piece, and then adopts them.
 *
 *   pieces_are_needed, pieces_begin     behind effects_finish
 *   pieces_step                         whenever the group is drained, until it is PIECES_APPLIED
 *   pieces_parts                        small bodies that stand for the large ones: to be logged
 *   pieces_end
 *
 * Each step logs a megabyte or two, so the node goes on serving.  Pieces change no key
 * (db/effect.h).  The last append applies them in all partitions at once; a leader that never
 * gets there has done nothing.
 *
 * The effects hold only for the keys as the command has seen them.  So those are locked
 * meanwhile (locks.h), and nothing expires or is evicted in their partitions.  Should one
 * change all the same, the pieces are void.  Other writes may go on: then the group is never
 * drained, and pieces_are_ready says when a step is due.
 *
 * Read next: overlay.h, db/overlay/drafts.h.
 */
#pragma once

#include "partition/shard.h"

struct pieces;

/* Whether finished effects need this, beside so many bytes of answers. */
bool pieces_are_needed(const struct effects *effects, size_t answers_bytes);
/* Takes over the bodies and drafts of the effects.  One at a time in a group. */
struct pieces *pieces_begin(struct shard *shard, struct effects *effects);
void pieces_end(struct pieces *pieces);

/* The next step is taken only by a group that is drained. */
bool pieces_need_drain(const struct pieces *pieces);
bool pieces_are_ready(const struct pieces *pieces, const struct replica *replica);

enum pieces_state { PIECES_GO_ON, PIECES_APPLIED, PIECES_VOID };
enum pieces_state pieces_step(struct pieces *pieces, struct replica *replica);
/* After PIECES_APPLIED: the parts that take the place of the effects' own; returns how many. */
uint32_t pieces_parts(const struct pieces *pieces, const struct effects_part **out);
