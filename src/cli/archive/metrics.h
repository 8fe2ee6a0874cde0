/*
 * metrics.h — the Prometheus endpoint of `backup --follow`.  A separate thread serves it, so that
 * the lag is reported even while the backup waits for its disk or for the cluster.
 */
#pragma once

#include "base/buffer.h"

#include <pthread.h>
#include <stdatomic.h>

/* The metrics of a continuous backup, and the thread that serves them.  A zeroed struct has no open
 * port. */
struct backup_metrics {
    /* The time of the latest state that can be restored, by client_now_ms. */
    _Atomic uint64_t restorable_ms;
    /* The wall-clock time at which changes were last found to be missing, or 0 if never. */
    _Atomic uint64_t gap_ms;
    /* When the backup's TLS certificate expires, as returned by cli_tls_expiry_s. */
    _Atomic int64_t expiry_s;
    _Atomic bool is_upkeep_failing, is_source_refused;
    bool is_open;
    int fd;
    pthread_t thread;
};

/* Starts the thread that serves /metrics.  An empty `host` means 127.0.0.1.  The thread keeps a
 * pointer to `metrics`, so the struct must not move. */
[[nodiscard]] bool backup_metrics_open(struct backup_metrics *metrics, struct slice host,
                                       uint16_t port, struct buffer *error);
void backup_metrics_close(struct backup_metrics *metrics);
