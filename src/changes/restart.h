/*
 * restart.h — carries the stream of changes over a clean restart, in the file `backlog`.
 *
 * A node that stops saves its backlog, its history and the checkpoints of Redis replicas.  Only the
 * very next start takes them, and it deletes the file.  The history stays, because consumers refuse
 * a stream that changes it.
 *
 * A volume may be rolled back to such a stop, and consumers may have read on since.  Their stamps
 * then lie between that stop and this start: in an *absence*.  A node answers no pull from within
 * one of its absences.  If the cluster really went on meanwhile, a replica that was there answers.
 * Stamps advance during an absence as the wall clock does, also if they are ahead of it.
 *
 * Read next: changes.h, storage/stash.h.
 */
#pragma once

#include <stdbool.h>

struct changes;
struct data_dir_meta;

/* False: the next recovery would apply entries that the backlog lacks. */
bool changes_may_stop(const struct changes *changes);
/* After the last entry was applied, and the last cursor closed.  A failure is logged. */
void changes_save(struct changes *changes, const struct data_dir_meta *meta);
/* After recovery, before any other entry is applied.  meta: NULL without a data directory.
 * objection: why the data may not be what the last process had; NULL: none. */
void changes_start(struct changes *changes, const struct data_dir_meta *meta,
                   const char *objection);
