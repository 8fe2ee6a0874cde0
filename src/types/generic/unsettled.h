/*
 * unsettled.h — the record of a pop whose reply is not known to have arrived.
 *
 * A record is a hidden key (base/database.h) in the partition of the key that was popped.  So it
 * is replicated, moves and is flushed with that key.  Only nodes send the command for it:
 *
 *   REDELIVER n record ... pop ...   runs the pop.  What it takes is kept in the record that was
 *                                    named for the key it came from, if there is one
 *   REDELIVER n record ... SETTLE    deletes the records
 *   REDELIVER n record ... RENEW     writes them, so that they count as new
 *   REDELIVER 2 record key RETURN    deletes it, and puts the elements back at the end from which
 *                                    they came.  Answers how many, or WRONGTYPE
 *
 * Its value is a string: u8 renewals, u8 where the elements came from (0 left, 1 right, 2 a set,
 * 3 a sorted set), then the key and each element after its size as a varint.  A member of a sorted
 * set is followed by its score in decimal.
 *
 * Read next: request/common/deliveries.h (who sends what, and when).
 */
#pragma once

#include "command/command.h"

extern const char unsettled_only_for_nodes[];

/* Writes the key of the record of the pop with this number, for one of its keys. */
void unsettled_name(const struct keyspace *keyspace, struct slice key, uint64_t process,
                    uint64_t number, char to[UNSETTLED_KEY_BYTES]);
/* Whether that key of a record was made for this one, as its client wrote it. */
bool unsettled_is_of(const char name[UNSETTLED_KEY_BYTES], struct slice bare);
/* For qsort, of such keys: the pops of one process come in their order. */
int unsettled_compare(const void *one, const void *other);
/* The key that a record's elements came from.  False: it is malformed. */
MUST_USE bool unsettled_key(const struct kv_entry *record, struct kv_scratch *scratch,
                            struct slice *out_key);

/* Whether a pop's reply begins with the key that it took from. */
static inline bool unsettled_reply_names_key(const struct command *pop)
{
    return pop->spread == SPREAD_EFFECTS;
}
/* Takes the next string or number off a pop's reply in RESP.  False: it has no further one. */
MUST_USE bool unsettled_reply_next(struct slice *resp, struct slice *out_word);
