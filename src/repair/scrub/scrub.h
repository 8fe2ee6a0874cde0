/*
 * scrub.h — a running node reads its files again, so that damage is found while it can be mended.
 *
 * A pass reads the meta files, the segments of the log and the snapshots, one after the other, past
 * the kernel's cache and at a bounded rate.  It ends when what it has found is mended, or has to
 * wait.  Files come and go meanwhile, and none of that is damage:
 *
 *   meta files, snapshots   get their names when they are whole, and never change
 *   segments                count up to the last record whose write had returned when the file was
 *                           opened, and only if they have not been released when it is closed
 *   a missing snapshot      counts only if no other has taken its place
 *
 * A zeroed struct is the scrub of a node without files: it does nothing.
 *
 * Read next: storage/reread.h (one file), scrub_mend.h.
 */
#pragma once

#include "repair/scrub/scrub_mend.h"

struct reply;

struct scrub_totals {
    uint64_t files, bytes;
    uint64_t unread; /* files that the machine did not let it read */
    uint64_t found;  /* files that were damaged or missing */
};

struct scrub {
    uint64_t interval_ms;      /* between passes; 0: only on demand */
    uint64_t rate_bytes_per_s; /* > 0 */
    enum scrub_stage {
        SCRUB_IDLE,
        SCRUB_META,
        SCRUB_LOG,
        SCRUB_LIST,
        SCRUB_SNAPSHOTS,
        SCRUB_MENDING
    } stage;
    uint64_t next, end; /* of the stage: meta files, numbers of segments, places in `files` */
    bool is_reading;
    struct reread reread;
    uint64_t resume_ns; /* the rate allows nothing before */

    struct io_file_op list_op;
    bool is_listing;
    struct buffer names;
    struct scrub_group *groups;  /* owned */
    struct snapshot_file *files; /* owned: those that were listed, then those that were not */
    uint64_t listed;

    struct scrub_mend mend;
    bool mend_is_due;

    uint64_t wanted, begun, done; /* numbers of passes */
    uint64_t since_ms;            /* the pass began, or the last one ended; by the timer */
    uint64_t last_done_ms;        /* wall clock; 0: none yet */
    struct scrub_totals pass;     /* of the running or last one */
    uint64_t read_bytes, found;   /* since the start */
};

/* All are borrowed.  The caller sets interval and rate, and may change them. */
void scrub_init(struct scrub *scrub, struct snapshots *snapshots, struct verify *verify,
                struct data_dir *data_dir, const char *dir);
/* Not while busy. */
void scrub_deinit(struct scrub *scrub);

/* Some times a second. */
void scrub_tick(struct scrub *scrub);
/* A bounded piece of work; each iteration. */
void scrub_step(struct scrub *scrub, uint64_t now_ns);
/* When the next step has something to do without an event or a tick; UINT64_MAX: never. */
uint64_t scrub_deadline_ns(const struct scrub *scrub);
/* True when the event was the scrub's.  It starts nothing. */
bool scrub_take_event(struct scrub *scrub, const struct io_event *event);
/* An operation is under way. */
bool scrub_is_busy(const struct scrub *scrub);

/* The number of a pass that begins after now. */
uint64_t scrub_ask(struct scrub *scrub);
bool scrub_is_done(const struct scrub *scrub, uint64_t pass);
/* The answer to SCRUB, in the iteration in which its pass has ended. */
void scrub_answer(const struct scrub *scrub, struct reply *reply);
