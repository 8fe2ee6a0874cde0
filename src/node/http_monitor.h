/*
 * http_monitor.h — the HTTP endpoints on a node's metrics-port: metrics, health checks, and a
 * status page for its cluster.  They are all read-only.
 *
 *   /metrics       for Prometheus (services/stats/metrics.h)
 *   /healthz       200: the event loop runs, or a script runs that can be killed
 *   /readyz        200: the node is ready (control/status/readiness.h); 503: the body says why not
 *   /              page.html, which reads
 *   /status.json   (services/stats/status_page_json.h), /recent.json and /history.json
 *                  (http_monitor_history.c) and /survey.json (http_monitor_cluster_report.c)
 *
 * All work happens in response to a request, on the node's own event loop.
 */
#pragma once

#include <stddef.h>

struct buffer;
struct io_event;
struct node;
struct survey;

/* Opens the metrics-port on the same addresses as the client port, unless it is unset or already
 * open.  On failure returns a negative value, with a one-line reason in `error`. */
[[nodiscard]] int monitor_listen(struct node *node, char *error, size_t error_size);
/* Handles an I/O event of the HTTP server, for which monitor_owns has returned true. */
void monitor_on_event(struct node *node, const struct io_event *event);
bool monitor_owns(const struct node *node, const struct io_event *event);
/* Answers HTTP requests from within a long-running script.  No data may be touched then, so
 * everything but /healthz gets status 503. */
void monitor_serve_busy(struct node *node);

/* These two append the bodies of /recent.json and /history.json (http_monitor_history.c). */
void monitor_recent_write(struct node *node, struct buffer *out);
void monitor_history_write(struct node *node, struct buffer *out);

/* These two append the body of /survey.json and free its state (http_monitor_cluster_report.c).
 * Free it only after the cluster's pending requests to other nodes; NULL is allowed. */
void monitor_survey_write(struct node *node, struct buffer *out);
void monitor_survey_free(struct survey *survey);
