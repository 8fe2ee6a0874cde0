/*
 * data_dir.h — who a data directory belongs to, and that one process at a time uses it.
 *
 * Two files, meta-a and meta-b, written in turn, each checksummed with a generation number: the
 * newest valid one counts, so that a crash while writing one leaves the other.  Both bad: the
 * directory is refused (a node without its identity must not guess).
 *
 * A log is trusted because there is one of it, and because it stays written.  So each of the two
 * files says when the very file was made that it stands in: in a copy, a restored backup, that is
 * no longer true (data_dir_is_copied).  Restoring a whole volume leaves it true; that only others
 * can notice (network/peer/peers.h).  A log of which there may be two, or a later one, gets another
 * incarnation: votes and acknowledgements belong to that, not to the node's name.
 *
 * They also hold the snapshot of the meta group: the members of the cluster, as bytes that storage
 * does not look into (members.h).
 */
#pragma once

#include "base/key_colocation_rules.h"
#include "base/slice.h"

#include <stddef.h>
#include <stdint.h>

struct dir_lock;
struct io;
struct io_event;

enum {
    DATA_DIR_ID_MAX = 64,
    DATA_DIR_COPIES = 2,
    DATA_DIR_HEAD_BYTES = 256,
    DATA_DIR_BOOT_MAX = 40,
    DATA_DIR_MEMBERS_BYTES_MAX = 100 << 10,
};

struct data_dir_meta {
    char node_id[DATA_DIR_ID_MAX]; /* NUL-terminated */
    uint8_t cluster_id[16];
    uint64_t identity;  /* random, made with the directory: ties its files together */
    uint64_t hash_seed; /* of the keyspace */
    uint32_t partitions;
    struct families families;
    uint8_t cluster_version; /* base/features.h; it decides the format */
    uint32_t format;         /* in which it was found */
    uint64_t boots;          /* times opened for serving */
    bool clean;              /* the last process stopped cleanly */
    uint64_t aof_segment;    /* newest segment number that may exist (a later file is
                             missing if the AOF ends before it) */
    uint64_t incarnation;    /* of its log, as other nodes know it; at first the identity */
    /* These two are stored only below cluster version 0.9 (node/users_legacy.h). */
    uint64_t users_file_digest;   /* of the ACL file as it was last loaded or saved; 0: unknown */
    uint32_t users_file_revision; /* of the users at that time */
    uint16_t databases; /* their count; 0: DATABASES_MIN.  A member copies its setting here */
    /* Of a member of a cluster. */
    bool is_outside; /* the list of members does not name its incarnation yet */
    bool stays_copy; /* not stored: what is written reads as a copy again (data_dir_is_copied) */
    bool was_lax;    /* appendfsync was not `always` at some time since the last clean
                                    stop: a power loss may have taken what was acknowledged */
    uint32_t promised_ms;        /* to vote for nobody else after a leader was heard: the longest
                                    that may still hold */
    bool is_clustered;           /* every group's log is Raft's */
    uint64_t clustered_sequence; /* log records below it are committed: a quorum of one wrote them;
                                    0: a newcomer's, which was never alone */
    uint64_t refounded_sequence; /* log records below it are of a cluster that is no more: all that
                                    they left is committed, and behind them this node votes alone.
                                    0: there was none */
    /* The node was empty, and has not had its whole share since (control/status/capacity_check.h).
     * Only cluster version 0.8 and later set this. */
    bool is_filling;
    /* The node refuses plain links (control/membership/link_tls.h).  Only cluster version 0.9 and
     * later set this. */
    bool requires_tls;
    bool has_refounded; /* force-new-cluster is spent, until a start without it */
    uint8_t spent;      /* likewise of enum data_dir_once (node/spent_options.h) */
    char machine_boot[DATA_DIR_BOOT_MAX]; /* io_machine_boot (recovery_stamp); NUL-terminated */
    uint32_t members_size;                /* 0: none */
    char members[DATA_DIR_MEMBERS_BYTES_MAX];
};

enum data_dir_once { ONCE_DATA_MOVED = 1 << 0, ONCE_SALVAGE = 1 << 1 };

enum data_dir_result {
    DATA_DIR_NEW,      /* was empty: `meta` is untouched, fill it in and call data_dir_write */
    DATA_DIR_EXISTING, /* `meta` is filled in */
    DATA_DIR_LOCKED,   /* another process has it */
    DATA_DIR_DAMAGED,  /* both copies bad, or data files without any copy */
    DATA_DIR_TOO_NEW,  /* in a format that this build does not read */
    DATA_DIR_ERROR,    /* `error` < 0 */
};

struct data_dir; /* holds the lock */

/* Creates the directory (and its parents) if need be, locks it, reads the newest valid copy.
 * read_only: for offline checks; no lock is waited for, nothing is created or changed. */
enum data_dir_result data_dir_open(struct io *io, const char *path, bool read_only,
                                   struct data_dir_meta *meta, struct data_dir **out_dir,
                                   char *detail, size_t detail_size);
/* Returns true unless a node has served from this directory, or has begun to join a cluster with
 * it.  A start that failed before it opened its log does not count.  Nothing is changed. */
bool data_dir_is_unused(struct io *io, const char *path);
/* Writes the older copy, syncs file and directory.  < 0: -errno. */
[[nodiscard]] int data_dir_write(struct data_dir *dir, const struct data_dir_meta *meta);
/* After a write that has failed: the next start may find the new contents all the same. */
bool data_dir_may_have_written(const struct data_dir *dir);
/* Has a worker write `meta` and the users, as they are now.  The directory must not be busy. */
void data_dir_write_begin(struct data_dir *dir, const struct data_dir_meta *meta);
/* True: the event belongs to that work, and calls for data_dir_on_event.  `dir` may be NULL. */
bool data_dir_owns(const struct data_dir *dir, const struct io_event *event);
/* 0: it is written.  -EINPROGRESS: it goes on.  -ECANCELED: data_dir_write has overtaken it. */
[[nodiscard]] int data_dir_on_event(struct data_dir *dir);
/* While that work is under way, the directory must not be closed.  `dir` may be NULL. */
bool data_dir_is_busy(const struct data_dir *dir);
/* The text of the users (meta/user_list.h), and the node's reading of its files of logins
 * (node/login_files.h): as they were read, or are to be written next.  Borrowed until they are set.
 * The reading is not written below cluster version 0.9. */
struct slice data_dir_users(const struct data_dir *dir);
struct slice data_dir_reading(const struct data_dir *dir);
void data_dir_set_users(struct data_dir *dir, struct slice text, struct slice reading);
/* As it was opened: it is a copy of the directory that was written last.  False where the file
 * system does not say when files were made. */
bool data_dir_is_copied(const struct data_dir *dir);
/* Returns a number that stays the same from start to start, and that a copy of the files does not
 * have.  It is 0 where the file system does not say when files were made. */
uint64_t data_dir_birth(struct data_dir *dir);
/* The lowest that a valid copy on the disk names. */
uint8_t data_dir_cluster_version(const struct data_dir *dir);
void data_dir_close(struct data_dir *dir);

/* For who reads the copies again while the directory is in use; i < DATA_DIR_COPIES. */
const char *data_dir_copy_name(unsigned i);
/* The lock (data_dir_lock.h), for who renews it.  It stays the directory's. */
struct dir_lock *data_dir_lock(struct data_dir *dir);
struct data_dir_head {
    uint64_t identity, generation;
    uint32_t size; /* of the whole copy */
};
/* False: these are not the first bytes of a copy. */
bool data_dir_head_read(const char from[DATA_DIR_HEAD_BYTES], struct data_dir_head *out);
/* Whether the bytes begin a copy that says it is longer. */
bool data_dir_copy_is_partial(struct slice bytes);
/* False: these are not the bytes of a copy. */
bool data_dir_copy_check(struct slice bytes, uint64_t *out_identity, uint64_t *out_generation);
/* As it was read or written last; 0: it is known to be bad. */
uint64_t data_dir_copy_generation(const struct data_dir *dir, unsigned i);
/* It is bad: the next write replaces it first, and then the other. */
void data_dir_copy_distrust(struct data_dir *dir, unsigned i);

/* The machine has run without a break since the log was last written to, as the meta file knows: a
 * power loss took nothing. */
bool data_dir_kept_power(struct io *io, const struct data_dir_meta *meta);
