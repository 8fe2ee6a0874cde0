/*
 * file_watch.h — notices within seconds that somebody has deleted, renamed, truncated or replaced
 * a file of the running node, or its directory.
 *
 * Once a second a worker thread inspects the directory and its files (needed_files.h), so a disk
 * that hangs holds up only the watch.  It polls, because inotify reports neither mounts nor what
 * other hosts do, and its instances are limited for each user.
 *
 *   a lost file       goes to the scrub's repair, which saves the data again from memory
 *   a changed file    is read whole at the scrub's rate, and counts as lost if that shows damage
 *   the lock file     is made and locked again
 *   the directory     is `displaced` while its path leads elsewhere, or nowhere
 *
 * The watch never makes a directory, and never moves into another one while its own exists: the
 * path may lead to the mount point of an absent volume.  It takes over only a directory without
 * data that somebody has made in place of the deleted one, on the same file system.
 *
 * A zeroed struct is the watch of a node without files, and does nothing.
 *
 * Read next: scrub_repair.h, node/lost_files.h.
 */
#pragma once

#include "repair/scrub/needed_files.h"

struct dir_lock;
struct scrub;

struct file_watch {
    struct scrub *scrub;
    struct dir_lock *lock;
    struct needed_files needed;
    /* The reason why the node cannot use its directory, or NULL if it can. */
    const char *displaced;
    /* True if another process has got into the directory.  The node then never uses it again. */
    bool is_ousted;
    /* True if the directory may hold segments that the log gave up while it was displaced. */
    bool may_have_strays;

    /* The stage of the current look, whose file operation is `op`. */
    enum file_watch_stage {
        WATCH_IDLE,
        WATCH_INSPECTING,
        WATCH_LOCKING,
        WATCH_LISTING,
        WATCH_DELETING,
    } stage;
    struct io_file_op op;
    bool is_busy;
    struct buffer names;
    char path[FILE_CHECK_PATH_BYTES];
    /* The time of the next periodic look. */
    uint64_t due_ns;
    /* True if a look is to begin at once, and true if the next one is to cover all files. */
    bool wants_look, wants_all;

    /* An owned array of the changed files that are yet to be read. */
    struct file_check_file *changed;
    uint32_t changed_count, changed_capacity;
    struct file_check file_check;
    bool is_reading;
    /* The number of file operations that have read changed files, as a measure of progress. */
    uint64_t reads;
    /* The bytes that may still be read in this second, or less than 0 after a larger read. */
    int64_t credit_bytes;
    /* True while somebody waits for the files to be read, so that the rate does not apply. */
    bool is_hurried;
};

/* `scrub` must be initialised, and outlive the watch. */
void file_watch_init(struct file_watch *watch, struct scrub *scrub);
/* It must not be called while file_watch_is_busy is true. */
void file_watch_deinit(struct file_watch *watch);

/* Schedules the periodic look.  Call it a few times a second. */
void file_watch_tick(struct file_watch *watch, uint64_t now_ns);
/* Requests a look at all files that begins after now, and reads changed ones at full speed. */
void file_watch_ask(struct file_watch *watch);
/* Returns true if every look that was requested has ended, with all that it led to reading. */
bool file_watch_is_settled(const struct file_watch *watch);
/* Returns true if file_watch_step has something to do at once. */
bool file_watch_has_work(const struct file_watch *watch);
void file_watch_step(struct file_watch *watch);
/* Returns true if the I/O event belongs to the watch, and records its completion.  It starts no new
 * I/O. */
bool file_watch_take_event(struct file_watch *watch, const struct io_event *event);
/* Returns true while a file operation of the watch is in progress. */
bool file_watch_is_busy(const struct file_watch *watch);
