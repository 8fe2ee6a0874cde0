/*
 * scrub.h — a running node rereads and checks its files, so that damage is found while it can still
 * be repaired.
 *
 * A pass reads the meta files, the log segments and the snapshots, one after the other, bypassing
 * the page cache and at a limited rate.  It ends when the damage that it has found is repaired, or
 * when the repair has to wait.  Files are created and deleted meanwhile, which must not be mistaken
 * for damage:
 *
 *   meta files, snapshots   get their names when they are complete, and never change
 *   segments                are checked up to the last record whose write had returned when the
 *                           file was opened, and count only if not released when it is closed
 *   a missing snapshot      counts only if no other snapshot has replaced it
 *
 * A zeroed struct is the scrub of a node without files, and does nothing.
 *
 * Read next: storage/file_check.h (one file), scrub_repair.h.
 */
#pragma once

#include "repair/scrub/scrub_repair.h"

struct reply;

struct scrub_totals {
    uint64_t files, bytes;
    /* The number of files that could not be checked, for example because the system refused to read
     * them. */
    uint64_t unread;
    /* The number of files that were found damaged or missing. */
    uint64_t found;
};

struct scrub {
    /* The time between two passes over all files, or 0 to scrub only on demand. */
    uint64_t interval_ms;
    /* The limit on the rate of reading.  It must be greater than 0. */
    uint64_t rate_bytes_per_s;
    enum scrub_stage {
        SCRUB_IDLE,
        SCRUB_META,
        SCRUB_LOG,
        SCRUB_LIST,
        SCRUB_SNAPSHOTS,
        SCRUB_REPAIRING
    } stage;
    /* The next item and the end of the current stage.  Depending on the stage, they count meta
     * files, log segment numbers, or indexes in `files`. */
    uint64_t next, end;
    bool is_reading;
    struct file_check file_check;
    /* The earliest time at which the rate limit allows the next read. */
    uint64_t resume_ns;

    struct io_file_op list_op;
    bool is_listing;
    struct buffer names;
    /* An owned array with each partition's expected and listed snapshots, for the current pass. */
    struct scrub_group *groups;
    /* An owned array of the snapshot files to check: first those in the directory listing, then
     * those that were expected but not listed. */
    struct snapshot_file *files;
    uint64_t listed;

    struct scrub_mend mend;
    bool mend_is_due;

    /* The numbers of the latest scrub pass over all files that was requested, that has begun, and
     * that has finished. */
    uint64_t wanted, begun, done;
    /* The time, on the monotonic timer, at which the current scrub pass over all files began or the
     * last one ended. */
    uint64_t since_ms;
    /* The wall clock time at which the last scrub pass over all files ended, or 0 if none has. */
    uint64_t last_done_ms;
    /* The totals of the running scrub pass over all files, or of the last one. */
    struct scrub_totals pass;
    /* The total bytes read and damaged files found since the node started. */
    uint64_t read_bytes, found;
};

/* Initialises the scrub; the caller keeps ownership of all arguments.  The caller sets interval_ms
 * and rate_bytes_per_s, and may change them later. */
void scrub_init(struct scrub *scrub, struct snapshots *snapshots, struct verify *verify,
                struct data_dir *data_dir, const char *dir);
/* Frees the scrub's memory.  It must not be called while scrub_is_busy is true. */
void scrub_deinit(struct scrub *scrub);

/* Schedules the periodic pass and pending repairs when they are due.  Call it a few times a
 * second. */
void scrub_tick(struct scrub *scrub);
/* Does a bounded amount of scrubbing or repair.  Call it in each event loop iteration. */
void scrub_step(struct scrub *scrub, uint64_t now_ns);
/* Returns the time at which scrub_step next has work without an I/O event or a tick, or UINT64_MAX
 * if it has none. */
uint64_t scrub_deadline_ns(const struct scrub *scrub);
/* Returns true if the I/O event belongs to the scrub, and records its completion.  It starts no new
 * I/O. */
bool scrub_take_event(struct scrub *scrub, const struct io_event *event);
/* Returns true while a file operation of the scrub is in progress. */
bool scrub_is_busy(const struct scrub *scrub);

/* Reports a file that was found lost outside of a pass (file_watch.h), and has it repaired. */
void scrub_report_loss(struct scrub *scrub, const struct file_check_file *file, bool is_missing,
                       const char *detail);

/* Requests a pass over all files that begins after now, and returns its number for
 * scrub_is_done. */
uint64_t scrub_ask(struct scrub *scrub);
bool scrub_is_done(const struct scrub *scrub, uint64_t pass);
/* Writes the reply to SCRUB.  Call it in the loop iteration in which the requested pass has
 * ended. */
void scrub_answer(const struct scrub *scrub, struct reply *reply);
