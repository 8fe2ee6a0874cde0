/*
 * node_report_stats.c — see node_report_stats.h.
 */
#include "services/admin/node_report_stats.h"

#include "base/text.h"
#include "services/admin/admin.h"
#include "services/admin/safe_to_stop.h"
#include "services/host/host.h"

#include <inttypes.h>

enum figure { TIME, CPU, HITS, MISSES, DISK_FREE, BACKUP_AGE, PAGE_PORT, FIGURES };

static const char *const names[FIGURES] = {
    [TIME] = "time_ms",
    [CPU] = "cpu_microseconds",
    [HITS] = "hits",
    [MISSES] = "misses",
    [DISK_FREE] = "disk_free_bytes",
    [BACKUP_AGE] = "backup_age_seconds",
    [PAGE_PORT] = "metrics_port",
};

void report_figures_write(struct host *host, struct buffer *out)
{
    struct host_facts facts = host_facts(host, FACTS_CPU | FACTS_CHECKUP);
    const int64_t values[FIGURES] = {
        [TIME] = (int64_t)facts.now_ms,
        [CPU] = (int64_t)(facts.cpu_user_us + facts.cpu_system_us),
        [HITS] = (int64_t)facts.hits,
        [MISSES] = (int64_t)facts.misses,
        [DISK_FREE] = facts.checkup.disk_free_bytes,
        [BACKUP_AGE] = facts.checkup.backup_age_s,
        [PAGE_PORT] = (int64_t)admin_option_number(host, "metrics-port"),
    };
    /* The width is fixed, so that the size of a report does not depend on its figures. */
    for (enum figure at = 0; at < FIGURES; at++) {
        buffer_printf(out, "figure %s %-16" PRId64 "\n", names[at], values[at]);
    }
}

void report_figures_reply(struct slice report, struct reply *reply)
{
    reply_map(reply, FIGURES);
    for (enum figure at = 0; at < FIGURES; at++) {
        int64_t value = 0;
        reply_text(reply, names[at]);
        if (text_to_i64(report_figure(report, names[at]), &value) && value >= 0) {
            reply_integer(reply, value);
        } else {
            reply_null(reply);
        }
    }
}
