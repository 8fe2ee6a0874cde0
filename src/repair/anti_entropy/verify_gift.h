/*
 * verify_gift.h — right entries on their way to a replica that has wrong ones.
 *
 * They are taken while the giver stands at the index at which the other one halts, and stay as they
 * were there: the giver goes on at once.  Whatever has a broken seal is not sent.
 *
 * Read next: verify_wire.h (MEND), verify_read.h (who takes them).
 */
#pragma once

#include "repair/anti_entropy/verify_wire.h"

struct peers;
struct shard;
struct verify_gift;

/* For `node`: what this one holds now under the hashes in `wanted`, which are copied.  If its part
 * is VERIFY_PART_ANSWERS, the answers that are remembered.  `shard` and `peers` are borrowed. */
struct verify_gift *verify_gift_new(const struct shard *shard, struct peers *peers,
                                    const struct verify_piece *wanted, uint64_t node);
void verify_gift_free(struct verify_gift *gift); /* NULL is allowed */

enum verify_gift_state { VERIFY_GIFT_GOES_ON, VERIFY_GIFT_SENT, VERIFY_GIFT_FAILED };

/* Sends a piece, if the link has room.  It fails when the link has had none for a second. */
enum verify_gift_state verify_gift_step(struct verify_gift *gift);
/* More can be sent right now. */
bool verify_gift_has_work(const struct verify_gift *gift);

/* False: the link takes nothing now. */
bool verify_piece_send(struct peers *peers, uint64_t node, const struct verify_piece *piece);
