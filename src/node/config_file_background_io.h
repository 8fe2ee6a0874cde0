/*
 * config_file_background_io.h — reads and writes the configuration file, the ACL file and
 * certificates on a worker thread, so that a slow disk delays only the command that needs them.
 *
 * There is one job at a time.  A command begins its job when its turn has come, and runs again to
 * take the result (request/exec/admin/admin_config_files.c).  No other job, and so no change of the
 * tls- options, runs in between.
 */
#pragma once

#include "config/config.h"
#include "io/tls/io_tls.h"

struct file_job;
struct node;

/* The work of a file job, which returns false on failure.  It runs on a worker thread, and may
 * touch nothing but the job. */
typedef bool file_job_fn(struct file_job *job);

/* A background read or write of a configuration, ACL or certificate file.  The node owns the job,
 * and a zeroed job is idle. */
struct file_job {
    enum file_job_state { FILE_JOB_IDLE, FILE_JOB_RUNNING, FILE_JOB_ENDED } state;
    struct io_file_op op;
    file_job_fn *work;
    struct config config;
    /* The text that the job writes or has read.  The next field holds the TLS certificates that it
     * has loaded. */
    struct buffer text;
    struct io_tls_policy policy;
    /* True if `work` has succeeded.  Otherwise `error` says why it failed. */
    bool is_good;
    struct buffer error;
};

/* Returns the job if `work` has finished; the caller then calls file_job_end.  Otherwise returns
 * NULL, and the caller must call again.  If no job is running, `work` starts on copies of `config`
 * and `text`.  A node that does not serve yet does the work at once. */
[[nodiscard]] struct file_job *file_job_await(struct node *node, file_job_fn *work,
                                              const struct config *config, struct slice text);
/* Frees the job's result, and appends its error message to `error`, which may be NULL.  Returns 0
 * if the work succeeded, and otherwise -EIO. */
int file_job_end(struct file_job *job, struct buffer *error);

/* Marks the job as finished if the event is its completion.  Returns false if the event belongs to
 * another module. */
bool file_job_take_event(struct file_job *job, const struct io_event *event);
/* Lets the command or reload that began the finished job take its result, and starts the next job.
 * Call it after file_job_take_event has returned true. */
void file_job_pass_on(struct node *node);
