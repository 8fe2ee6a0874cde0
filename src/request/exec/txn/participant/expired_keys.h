/*
 * expired_keys.h — makes a deletion in a cross-group transaction take effect even if the leaders'
 * clocks disagree on whether the key has expired.
 *
 * A request runs by the latest time of its leaders (transaction_time_choice.c).  A key that has
 * expired by then is missing for its commands, so they delete nothing, and a leader with a slower
 * clock would go on serving it.  So any key that a command would have deleted is deleted
 * afterwards, as expired.  The reply does not change.
 *
 * The whole key is deleted, even if the command would have removed only a part: any other write
 * would replace it too.  A pop, or a command whose condition needs the key, replies that it has
 * done nothing, and deletes nothing.
 */
#pragma once

struct command_ctx;

/* Deletes the expired keys or fields that the command would have deleted.  Call it after the
 * prepared command has run by the request's time, collecting effects. */
void expired_remove(struct command_ctx *ctx, bool has_failed);
