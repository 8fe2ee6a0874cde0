/*
 * lost_log_write_detector.h — detects that a node's volume has lost unsynced writes without a
 * reboot.
 *
 * A volume that is forcibly detached and mounted again loses its page cache, while the machine
 * keeps its boot id.  So the log stores its end position in a note, a small file in shared memory
 * (io/io_crash_surviving_memory.h), after each write that it does not sync and before that write is
 * acknowledged.  If the next start finds a shorter log, that counts as a power loss.
 *
 * Only such a proof counts.  A missing note proves nothing, because containers and service managers
 * delete notes, and a supposed power loss of a majority needs all members back.
 *
 * On a machine that hides its boot id, a valid note also proves that there was no reboot.  There a
 * missing note does leave a power loss possible.
 *
 * A note is named after the directory's identity and the time at which its lock file was made.  So
 * a copy of the files has a note of its own.  It shares the original's note if the file system does
 * not keep that time, or if the whole volume was cloned block by block.
 *
 * The note has the boot count of its writer, and is invalid once the meta file counts another
 * start.  The write that counts the next start also records any loss in the meta file.  So a start
 * after a crash during the recovery finds either the valid note or that record.
 *
 * The previous process may hang on the lost volume and still hold the note.  The next process then
 * reads the note all the same, but runs without one of its own.
 *
 * Read next: partition/recovery/recovery.h.
 */
#pragma once

struct data_dir;
struct data_dir_meta;
struct io;
struct node;
struct recovery_options;

/* Returns true if a start would find that the machine has run on since the log in `dir` was
 * written.  It leaves the note as it is, for that start. */
bool log_note_has_kept_power(struct io *io, struct data_dir *dir, const struct data_dir_meta *meta);
/* Opens the shared-memory file that records where the log ends.  Call it once the data directory is
 * locked.  If that fails, the node goes on without the file. */
void log_note_open(struct node *node);
/* Tells recovery the log end that the previous process recorded in shared memory, and where the log
 * records its end from now on. */
void log_note_lend(const struct node *node, struct recovery_options *options);
/* Resets the log end in shared memory for this process.  Call it after the meta file has counted
 * this start, and before the log is written. */
void log_note_renew(const struct node *node);
/* Closes the shared-memory file that records the log's end, and deletes it after a clean stop.
 * Call it once the log is closed. */
void log_note_close(struct node *node, bool is_clean);
