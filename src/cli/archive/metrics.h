/*
 * metrics.h — the follower's port for Prometheus.  A thread answers, so that it tells the lag also
 * while the follower waits for its disk or for the cluster.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"

#include <pthread.h>
#include <stdatomic.h>

/* Zeroed it has no port. */
struct backup_metrics {
    _Atomic uint64_t restorable_ms; /* of the latest state that can be restored, by client_now_ms */
    _Atomic uint64_t gap_ms;        /* when the last gap was found; 0: never */
    _Atomic int64_t expiry_s;       /* cli_tls_expiry_s */
    _Atomic bool is_upkeep_failing, is_source_refused;
    bool is_open;
    int fd;
    pthread_t thread;
};

/* An empty host is 127.0.0.1.  It must stay where it is. */
MUST_USE bool backup_metrics_open(struct backup_metrics *metrics, struct slice host, uint16_t port,
                                  struct buffer *error);
void backup_metrics_close(struct backup_metrics *metrics);
