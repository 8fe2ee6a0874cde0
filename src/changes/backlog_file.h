/*
 * backlog_file.h — carries the stream of changes over a clean restart, in the file `backlog`.
 *
 * A node that stops saves its backlog, the id of its history, and the checkpoints of Redis
 * replicas.  Only the very next start loads them, and it deletes the file.  The history's id is
 * kept, because consumers refuse a stream in which it changes.
 *
 * A volume may be rolled back to such a stop, although consumers have read further since.  Their
 * stamps then lie between that stop and the new start, in the node's downtime (struct absence).  A
 * node answers no pull request for a position within its own downtime.  If the cluster really kept
 * running meanwhile, a replica that was up answers.  During a downtime the stamps advance as much
 * as the wall clock does, even if they are ahead of it.
 *
 * Read next: changes.h, storage/state_file.h.
 */
#pragma once

struct changes;
struct data_dir_meta;

/* Returns false if the node should not stop yet, because the next recovery would apply log entries
 * that are missing from the saved recent changes (the backlog). */
bool changes_may_stop(const struct changes *changes);
/* Saves the recent changes that are kept for consumers (the backlog) to a file, and logs any
 * failure.  Call it after the last log entry was applied and the last cursor was closed. */
void changes_save(struct changes *changes, const struct data_dir_meta *meta);
/* Loads the saved backlog, if any; call it after recovery, before any other entry is applied.
 * `meta` is NULL without a data directory.  `objection` is NULL, or says why the data may differ
 * from the last process's, so that the file is not used. */
void changes_start(struct changes *changes, const struct data_dir_meta *meta,
                   const char *objection);
