/*
 * log_note.h — a node notices that its volume has lost unsynced writes without a reboot.
 *
 * A volume that is torn off and mounted again loses its page cache, while the machine keeps its
 * boot id.  So the log stores its end in a note (io/io_note.h) after each write that it does not
 * sync, before that write is acknowledged.  If the next start finds a shorter log, that counts as a
 * power loss.
 *
 * Only such a proof counts.  A missing note proves nothing, because containers and service managers
 * delete notes, and a supposed power loss of a majority needs all members back.
 *
 * A note is named after the directory's identity and the time at which its lock file was made.  So
 * a copy of the files has a note of its own.  It shares the original's note if the file system does
 * not keep that time, or if the whole volume was cloned block by block.
 *
 * The note has the number of its writer's start, and is void once the meta file counts another.
 * The write that counts the next start also stores a loss in the meta file.  So a start after a
 * crash during the recovery finds either the valid note or that verdict.
 *
 * The last process may hang on the lost volume and still hold the note.  The next one then reads
 * the note all the same, but runs without one of its own.
 *
 * Read next: partition/recovery/recovery.h.
 */
#pragma once

#include <stdbool.h>

struct node;
struct recovery_options;

/* The data directory is locked.  If the machine gives no note, the node goes on without one. */
void log_note_open(struct node *node);
/* Tells recovery what the last process has noted, and where the log notes its end from now on. */
void log_note_lend(const struct node *node, struct recovery_options *options);
/* The meta file has counted this start, and the log has not been written to yet. */
void log_note_renew(const struct node *node);
/* The log is closed.  After a clean stop nobody needs the note. */
void log_note_close(struct node *node, bool is_clean);
