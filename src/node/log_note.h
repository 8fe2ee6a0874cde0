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
 *   whose     The name has the directory's identity and birth, so a copy has a note of its own.
 *   when      The note has the number of its start, and is void once the meta file counts another.
 *   a crash   The write that counts the next start also stores the loss in the meta file.  So a
 *             crash during the recovery finds either the valid note or that verdict.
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
