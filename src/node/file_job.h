/*
 * file_job.h — a worker reads and writes the operator's files: the configuration, the ACL file and
 * certificates.  So a disk that hesitates holds up only the command that needs it.
 *
 * There is one job at a time.  A command begins its job when its turn has come, and runs again to
 * take the result (request/exec/admin/admin_files.c).  No other job, and so no change of the tls-
 * options, comes in between.
 */
#pragma once

#include "config/config.h"
#include "io/tls/io_tls.h"

struct file_job;
struct node;

/* It runs on the worker, and may touch nothing but the job. */
typedef bool file_job_fn(struct file_job *job);

/* The node owns it.  A zeroed one is idle. */
struct file_job {
    enum file_job_state { FILE_JOB_IDLE, FILE_JOB_RUNNING, FILE_JOB_ENDED } state;
    struct io_file_op op;
    file_job_fn *work;
    struct config config;
    /* These are what the job writes, or what it has read. */
    struct buffer text;
    struct io_tls_policy policy;
    /* `work` has returned true.  Otherwise `error` says why not. */
    bool is_good;
    struct buffer error;
};

/* Returns the job if `work` has just ended, and the caller then calls file_job_end.  Otherwise the
 * caller has to come again, and `work` begins on copies of `config` and `text` if it is its turn.
 * A node that does not serve yet does the work at once. */
MUST_USE struct file_job *file_job_await(struct node *node, file_job_fn *work,
                                         const struct config *config, struct slice text);
/* Frees the result, and appends its error to `error`, which may be NULL.  Returns 0 if the work was
 * good, and otherwise -EIO. */
int file_job_end(struct file_job *job, struct buffer *error);

/* Returns whether the event was the end of the job. */
bool file_job_take_event(struct file_job *job, const struct io_event *event);
/* Follows that event.  Whoever began the job takes its result, and the next one begins. */
void file_job_pass_on(struct node *node);
