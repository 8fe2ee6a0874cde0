/*
 * http_monitor.c — see http_monitor.h.
 */
#include "node/http_monitor.h"

#include "base/buffer.h"
#include "io/io.h"
#include "io/log.h"
#include "network/http/http.h"
#include "node/node.h"
#include "node/node_loading.h"
#include "services/stats/metrics.h"
#include "services/stats/status_page_json.h"

#include <stdio.h>

#define TEXT "text/plain; charset=utf-8"

int monitor_listen(struct node *node, char *error, size_t error_size)
{
    const struct config *config = node->config;
    if (config->metrics_port == 0 || node->http != NULL) {
        return 0;
    }
    node->http = http_new(node->io);
    for (uint32_t i = 0; i < config->host.count; i++) {
        const char *host = config->host.items[i];
        int status = http_listen(node->http, host, config->metrics_port);
        if (status < 0) {
            (void)snprintf(error, error_size, "cannot listen on %s port %u (metrics-port): %s",
                           host, config->metrics_port, strerror(-status));
            return status;
        }
        log_event(node->log, LOG_INFO, "listening_metrics", LOG_STR("host", host),
                  LOG_U64("port", config->metrics_port));
    }
    return 0;
}

/* Writes why the node is not ready, or "" if it is ready.  minidb-member relies on the word
 * "joining" in this text. */
static void trouble_of(struct node *node, char out[READINESS_REASON_BYTES])
{
    if (node->loading != NULL) {
        struct load_progress progress = node_load_progress(node);
        (void)snprintf(out, READINESS_REASON_BYTES, "loading: %u %% of the data", progress.percent);
    } else if (node->is_joining || !node->is_serving) {
        (void)snprintf(out, READINESS_REASON_BYTES, "%s",
                       node->is_joining ? "joining: not a member of the cluster yet" : "starting");
    } else {
        (void)readiness_check(&node->cluster, out);
    }
}

static void answer_ready(struct node *node, struct buffer *body, struct http_answer *answer)
{
    char trouble[READINESS_REASON_BYTES];
    trouble_of(node, trouble);
    bool is_ready = trouble[0] == '\0';
    answer->status = is_ready ? 200 : 503;
    buffer_printf(body, "%s\n", is_ready ? "ready" : trouble);
}

static void answer_metrics(struct node *node, struct buffer *body, struct http_answer *answer)
{
    answer->type = METRICS_TYPE;
    metrics_write(&node->host, body);
}

static void answer_status(struct node *node, struct buffer *body, struct http_answer *answer)
{
    char trouble[READINESS_REASON_BYTES];
    trouble_of(node, trouble);
    answer->type = "application/json";
    status_write(&node->host, trouble, body);
}

static void answer_page(struct http_answer *answer)
{
    static const unsigned char page[] = {
#embed "page.html"
    };
    answer->type = "text/html; charset=utf-8";
    answer->extra = "Content-Security-Policy: default-src 'none'; connect-src 'self'; "
                    "style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:\r\n";
    answer->body = slice_make((const char *)page, sizeof(page));
}

static void answer(struct node *node, struct slice path)
{
    struct buffer body = { 0 };
    struct http_answer answer = { .status = 200, .type = TEXT };
    bool wants_metrics = slice_equal(path, slice_from("/metrics"));
    bool wants_status = slice_equal(path, slice_from("/status.json"));
    bool wants_survey = slice_equal(path, slice_from("/survey.json"));
    bool wants_recent = slice_equal(path, slice_from("/recent.json"));
    bool wants_past = wants_recent || slice_equal(path, slice_from("/history.json"));
    if (slice_equal(path, slice_from("/readyz")) ||
        ((wants_metrics || wants_status || wants_past || wants_survey) && !node->is_serving)) {
        /* A node that does not serve yet has no figures, so it answers as for /readyz. */
        answer_ready(node, &body, &answer);
    } else if (wants_metrics) {
        answer_metrics(node, &body, &answer);
    } else if (wants_status) {
        answer_status(node, &body, &answer);
    } else if (wants_survey) {
        answer.type = "application/json";
        monitor_survey_write(node, &body);
    } else if (wants_past) {
        answer.type = "application/json";
        (wants_recent ? monitor_recent_write : monitor_history_write)(node, &body);
    } else if (slice_equal(path, slice_from("/healthz"))) {
        buffer_append_text(&body, "ok\n");
    } else if (slice_equal(path, slice_from("/"))) {
        answer_page(&answer);
    } else {
        answer.status = 404;
        buffer_append_text(&body, "there are /metrics, /healthz, /readyz, /status.json and /\n");
    }
    if (body.size > 0) {
        answer.body = buffer_slice(&body);
    }
    http_answer(node->http, &answer);
    buffer_free(&body);
}

static void answer_busy(struct http *http, struct slice path)
{
    bool is_health = slice_equal(path, slice_from("/healthz"));
    struct http_answer answer = {
        .status = is_health ? 200 : 503,
        .type = TEXT,
        .body = slice_from(is_health ? "ok\n" : "busy: a script is running\n"),
    };
    http_answer(http, &answer);
}

void monitor_serve_busy(struct node *node)
{
    if (node->http != NULL) {
        http_serve_aside(node->http, answer_busy);
    }
}

bool monitor_owns(const struct node *node, const struct io_event *event)
{
    return node->http != NULL && http_owns(node->http, event);
}

void monitor_on_event(struct node *node, const struct io_event *event)
{
    struct http_request request;
    if (http_on_event(node->http, event, &request)) {
        answer(node, request.path);
    }
}
