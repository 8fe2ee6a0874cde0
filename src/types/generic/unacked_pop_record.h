/*
 * unacked_pop_record.h — records the elements of a pop until its reply is known to have arrived, so
 * that they can be redelivered.  The identifiers call such a pop `unsettled`.
 *
 * A record is a hidden key (base/database_prefix.h) in the partition of the popped key, so it is
 * replicated, moved and flushed with that key.  Only nodes send the command that manages records:
 *
 *   REDELIVER n record ... pop ...   runs the pop, and saves the popped elements in the record that
 *                                    was named for their key, if there is one
 *   REDELIVER n record ... SETTLE    deletes the records, which acknowledges the pops
 *   REDELIVER n record ... RENEW     writes the records, so that they count as new
 *   REDELIVER 2 record key RETURN    deletes the record, and pushes its elements back at the end
 *                                    from which they came.  Replies with their number, or WRONGTYPE
 *
 * A record's value is a string: u8 renewals, u8 where the elements came from (0 left, 1 right, 2 a
 * set, 3 a sorted set), then the key and each element, each preceded by its size as a varint.  A
 * member of a sorted set is followed by its score in decimal.
 *
 * Read next: request/common/pop_delivery_tracking.h (which node sends which command, and when).
 */
#pragma once

#include "command/command.h"

extern const char unsettled_only_for_nodes[];

/* Builds the name of the hidden key that records what pop `number` of this process takes from
 * `key`. */
void unsettled_name(const struct keyspace *keyspace, struct slice key, uint64_t process,
                    uint64_t number, char to[UNSETTLED_KEY_BYTES]);
/* Returns true if the hidden key `name`, which records an unacknowledged pop, belongs to the popped
 * key `bare`, given without its database prefix. */
bool unsettled_is_of(const char name[UNSETTLED_KEY_BYTES], struct slice bare);
/* Compares the names of two hidden keys that record unacknowledged pops, for qsort.  The pops of
 * one process sort in the order in which they were issued. */
int unsettled_compare(const void *one, const void *other);
/* Reads from the record of an unacknowledged pop the key that its elements came from.  Returns
 * false if the record is malformed. */
[[nodiscard]] bool unsettled_key(const struct kv_entry *record, struct kv_scratch *scratch,
                                 struct slice *out_key);

/* Returns true if the pop command's reply begins with the key from which it popped, as that of
 * BLPOP does. */
static inline bool unsettled_reply_names_key(const struct command *pop)
{
    return pop->spread == SPREAD_EFFECTS;
}
/* Consumes the next bulk string or double from a pop's RESP reply.  Returns false if there are no
 * more. */
[[nodiscard]] bool unsettled_reply_next(struct slice *resp, struct slice *out_word);
