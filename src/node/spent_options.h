/*
 * spent_options.h — lets `data-moved` and `recover salvage` act once, if they stay in a
 * configuration file or a variable.
 *
 * Each says something about the directory as one start finds it.  At a later start it would let a
 * stale copy pass for the original, or new damage for complete data.  So the meta file marks the
 * option as spent, until a start without it.  A flag always acts, and leaves the mark as it is.
 *
 * `data-moved` is spent by the start.  A salvage may have to be repeated until its result is saved,
 * so it is spent by a start that finds no damage, or else by a complete round of snapshots.
 *
 * Read next: control/membership/identity.h, which does the like for `force-new-cluster`.
 */
#pragma once

struct node;
struct recovery_result;

/* Turns off the options that are spent.  Call it when the meta file has been read or made. */
void spent_options_drop(struct node *node);
/* Marks what this start has spent.  The caller writes the meta file. */
void spent_options_note_start(struct node *node, const struct recovery_result *result);
/* Marks a salvage once it has been saved. */
void spent_options_tick(struct node *node);
