/*
 * monitor.h — what a node tells over HTTP on its metrics-port: figures, whether it is well, and a
 * page that shows its cluster.  It reads, and changes nothing.
 *
 *   /metrics       for Prometheus (services/stats/metrics.h)
 *   /healthz       200: the loop turns, or a script runs that can be killed
 *   /readyz        200: the node is ready (control/status/readiness.h); 503: the body says why not
 *   /              page.html, which reads
 *   /status.json   (services/stats/status.h), /recent.json and /history.json (monitor_history.c)
 *                  and /survey.json (monitor_survey.c)
 *
 * Everything happens in answer to a question, on the node's own loop.
 */
#pragma once

#include "base/compiler.h"

#include <stdbool.h>
#include <stddef.h>

struct buffer;
struct io_event;
struct node;
struct survey;

/* Listens where clients do, unless it does already; nothing without metrics-port.  < 0: `error`
 * says why in one line. */
MUST_USE int monitor_listen(struct node *node, char *error, size_t error_size);
/* After monitor_owns. */
void monitor_on_event(struct node *node, const struct io_event *event);
bool monitor_owns(const struct node *node, const struct io_event *event);
/* From within a script that runs long, where no data may be touched: all but /healthz is 503. */
void monitor_serve_busy(struct node *node);

/* monitor_history.c: each appends a reply in JSON. */
void monitor_recent_write(struct node *node, struct buffer *out);
void monitor_history_write(struct node *node, struct buffer *out);

/* monitor_survey.c: likewise.  The survey is freed after the cluster's asks; NULL is allowed. */
void monitor_survey_write(struct node *node, struct buffer *out);
void monitor_survey_free(struct survey *survey);

/* page.html, as the build has put it into the program. */
extern const char monitor_page[];
extern const size_t monitor_page_size;
