/*
 * slowlog.h — the commands that took longest, kept in a ring: to run, or from request to reply.
 *
 * An entry holds a trimmed copy of the command as Redis keeps it: at most 32 arguments of at most
 * 128 bytes, the last one saying how much was left out; what looks like a password is replaced.
 *
 * One slow command makes many requests wait, and they must not hide it.  So an entry is either a
 * *run*, which was slow by itself, or a *wait*.  Waits for the same thing at the same time share
 * one entry, and a full log drops waits before it drops its oldest runs.
 */
#pragma once

#include "base/slice.h"
#include "services/meter/request_samples.h"

#include <stdint.h>

enum {
    SLOWLOG_ARGS_MAX = 32,
    SLOWLOG_TEXT_MAX = 128,
};

/* A trimmed copy of a command, in one allocation (mem_free). */
struct slowlog_args {
    uint32_t argc;
    struct slice argv[]; /* the texts lie behind the array */
};

struct slowlog_entry {
    uint64_t id, time_ms, usec;
    /* So many other requests have waited alike, and have no entry of their own. */
    uint64_t others;
    uint32_t groups; /* that it has spanned; 0: it was no transaction across groups */
    bool is_traced;  /* usec is from request to reply, and has these parts; else it is the run */
    /* It was timed with a batch, and `args` has only the command's name and a note. */
    bool lacks_args;
    uint64_t parts_us[REQUEST_PARTS];
    struct slowlog_args *args; /* owned */
    char address[64];
    char client_name[SLOWLOG_TEXT_MAX];
};

struct slowlog {
    int64_t slower_than_us;     /* slowlog-log-slower-than; negative: off */
    uint32_t length_max;        /* slowlog-max-len */
    struct slowlog_entry *ring; /* owned */
    uint32_t first;             /* the oldest */
    uint32_t count, capacity;
    uint64_t next_id;
};

/* What is known about a command that has run. */
struct slowlog_record {
    struct slowlog_args *args; /* taken over */
    uint64_t time_ms, usec;
    /* This part of `usec` is its run.  For the rest it has waited for other groups. */
    uint64_t run_usec;
    uint32_t groups;
    bool lacks_args;
    const char *address;
    struct slice client_name;
};

void slowlog_init(struct slowlog *log, int64_t slower_than_us, uint32_t length_max);
void slowlog_deinit(struct slowlog *log);
static inline bool slowlog_wants(const struct slowlog *log, uint64_t usec)
{
    return log->slower_than_us >= 0 && usec >= (uint64_t)log->slower_than_us;
}
struct slowlog_args *slowlog_args_new(const struct slice *argv, uint32_t argc);
/* Puts it in, dropping an old entry when the log is full. */
void slowlog_add(struct slowlog *log, const struct slowlog_record *record);
/* The same for a whole entry, which gets its id; its arguments are taken over. */
void slowlog_put(struct slowlog *log, const struct slowlog_entry *entry);
void slowlog_entry_name(struct slowlog_entry *entry, const char *address, struct slice client_name);
/* The oldest entry from `first_id` on that is not traced and has the same client and arguments,
 * among the newest `searched`; NULL: there is none.  It may also have the command's `name` instead
 * of the word that the client has sent, and if `like` is a run, it may lack arguments. */
struct slowlog_entry *slowlog_find(struct slowlog *log, const struct slowlog_entry *like,
                                   const char *name, uint64_t first_id, uint32_t searched);
/* Gives its client to a recent run without one that has taken from `least_us` to `most_us`. */
void slowlog_name_run(struct slowlog *log, uint64_t least_us, uint64_t most_us, const char *address,
                      struct slice client_name);
/* The newest entry is a run, which has gone on and now taken so long. */
void slowlog_prolong_newest(struct slowlog *log, uint64_t usec);
void slowlog_reset(struct slowlog *log);
/* CONFIG SET slowlog-max-len; drops the oldest that no longer fit. */
void slowlog_resize(struct slowlog *log, uint32_t length_max);
/* The entry `age` places before the newest (0: the newest); age < log->count. */
const struct slowlog_entry *slowlog_at(const struct slowlog *log, uint32_t age);
enum request_part slowlog_longest_part(const struct slowlog_entry *entry);
