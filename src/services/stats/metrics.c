/*
 * metrics.c — see metrics.h.
 */
#include "services/stats/metrics.h"

#include "base/assert.h"
#include "services/search/index_stats.h"
#include "services/stats/figures.h"

#include <inttypes.h>

static const char *const types[] = { [FIGURE_GAUGE] = "gauge",
                                     [FIGURE_COUNTER] = "counter",
                                     [FIGURE_HISTOGRAM] = "histogram" };

/* The divisors that convert each unit to the base unit that Prometheus expects.  Units that are not
 * listed need no conversion. */
static const uint32_t divisors[FIGURE_UNITS] = {
    [UNIT_MILLISECONDS] = 1000,
    [UNIT_MICROSECONDS] = 1000000,
    [UNIT_PERCENT] = 100,
    [UNIT_MILLICORES] = 1000,
};

static void sample_write(const char *name, struct figure_value value, uint32_t divisor,
                         struct buffer *out)
{
    ASSERT(value.type != FIGURE_TEXT);
    if (value.type == FIGURE_ABSENT) {
        return;
    }
    double real = value.type == FIGURE_REAL     ? value.real
                  : value.type == FIGURE_SIGNED ? (double)value.integer
                                                : (double)value.natural;
    if (divisor != 0) {
        buffer_printf(out, "minidb_%s %.6f\n", name, real / divisor);
    } else if (value.type == FIGURE_UNSIGNED) {
        buffer_printf(out, "minidb_%s %" PRIu64 "\n", name, value.natural);
    } else {
        buffer_printf(out, "minidb_%s %.*f\n", name, value.type == FIGURE_REAL ? 3 : 0, real);
    }
}

void metrics_write(struct host *host, struct buffer *out)
{
    struct reading now;
    struct figure_list list;
    reading_begin(&now, host, /* ctx= */ NULL, FACTS_ALL);
    figures_list(VIEW_METRICS, "", &list);
    for (uint32_t i = 0; i < list.count; i++) {
        const struct figure *row = list.items[i];
        const char *name = row->in[VIEW_METRICS].name;
        buffer_printf(out, "# HELP minidb_%s %s\n# TYPE minidb_%s %s\n", name, row->meaning, name,
                      types[row->kind]);
        if (row->series != NULL) {
            row->series(&now, name, out);
        } else {
            sample_write(name, row->value(&now), divisors[row->unit], out);
        }
    }
    index_stats_metrics(host->keyspace->indexes, out);
    reading_end(&now);
}
