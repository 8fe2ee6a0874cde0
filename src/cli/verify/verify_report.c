/*
 * verify_report.c — prints the verdict and timeline of `minidb-cli verify`, and draws the timeline
 * as SVG (verify.h).
 */
#include "cli/verify/verify.h"

#include <stdio.h>

enum {
    /* The maximum number of rows in the printed timeline. */
    ROWS_MAX = 30,
    BAR = 40,
    PICTURE_BARS = 200,
    PICTURE_WIDTH = 1000,
    PICTURE_HEIGHT = 240,
    MARGIN = 24,
    PLOT_TOP = 50,
    PLOT_HEIGHT = 160,
};

const char *const verify_level_names[VERIFY_LEVELS] = { "all levels together", "ANY", "QUORUM",
                                                        "ALL", "STRONG" };

struct span {
    uint32_t answered, failed;
    uint64_t longest_us;
};

/* Divides the workload's duration into `count` equal intervals, and collects the statistics of the
 * operations in each. */
static void spans_fill(const struct verify *verify, struct span *spans, uint32_t count)
{
    memset(spans, 0, count * sizeof(*spans));
    for (uint32_t i = 0; i < verify->history.count; i++) {
        const struct verify_op *op = &verify->history.ops[i];
        uint64_t at = op->invoked_us * count / (verify->end_us + 1);
        struct span *span = &spans[at < count ? at : count - 1];
        bool is_answered = op->kind != LIN_KINDS && op->returned_us != LIN_NEVER;
        uint64_t took_us = is_answered ? op->returned_us - op->invoked_us : 0;
        if (at < count) {
            span->answered += is_answered;
            span->failed += !is_answered;
            span->longest_us = took_us > span->longest_us ? took_us : span->longest_us;
        }
    }
}

static uint32_t spans_most(const struct span *spans, uint32_t count)
{
    uint32_t most = 1;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t all = spans[i].answered + spans[i].failed;
        most = all > most ? all : most;
    }
    return most;
}

/* ── text ────────────────────────────────────────────────────────────────────────────────────── */

static void print_faults(const struct verify *verify, uint64_t begin_us, uint64_t end_us)
{
    const char *separator = "  ";
    for (uint32_t i = 0; i < verify->faults_count; i++) {
        const struct verify_fault *fault = &verify->faults[i];
        if (fault->begin_us < end_us && fault->end_us >= begin_us) {
            printf("%s%s %s", separator, fault->name, fault->node);
            separator = ", ";
        }
    }
}

static void print_timeline(const struct verify *verify)
{
    uint32_t rows = (uint32_t)(verify->end_us / 1000000);
    rows = rows == 0 ? 1 : rows > ROWS_MAX ? ROWS_MAX : rows;
    struct span spans[ROWS_MAX];
    spans_fill(verify, spans, rows);
    uint32_t most = spans_most(spans, rows);
    printf("\n%8s  %-*s  %8s  %8s  %8s\n", "time", BAR, "answered", "", "failed", "longest");
    for (uint32_t row = 0; row < rows; row++) {
        const struct span *span = &spans[row];
        uint64_t begin_us = verify->end_us * row / rows;
        char bar[BAR + 1];
        uint32_t size = span->answered * BAR / most;
        memset(bar, '=', size);
        bar[size] = '\0';
        printf("%6.1f s  %-*s  %8u  %8u  %5.0f ms", (double)begin_us / 1e6, BAR, bar,
               span->answered, span->failed, (double)span->longest_us / 1e3);
        print_faults(verify, begin_us, verify->end_us * (row + 1) / rows);
        printf("\n");
    }
}

static void print_op(const struct verify *verify, uint32_t at, const char *mark)
{
    static const char *const names[] = { "GET",    "EXISTS", "SET",  "SET NX",
                                         "GETSET", "DEL",    "INCR", "APPEND" };
    const struct verify_op *op = &verify->history.ops[at];
    char value[32] = "";
    bool writes_text = op->kind == LIN_SET || op->kind == LIN_SETNX || op->kind == LIN_GETSET ||
                       op->kind == LIN_APPEND;
    value[writes_text ? verify_op_value(&verify->history, at, value) : 0] = '\0';
    printf("%s %9.6f s  client %-3u %s %s", mark, (double)op->invoked_us / 1e6,
           (unsigned)op->client, names[op->kind], value);
    if (op->returned_us == LIN_NEVER) {
        printf("  never answered\n");
        return;
    }
    size_t skipped = op->text_size > 40 ? op->text_size - 40 : 0;
    printf("  after %.3f ms: ", (double)(op->returned_us - op->invoked_us) / 1e3);
    if (op->answer == LIN_NUMBER) {
        printf("%lld\n", (long long)op->number);
    } else if (op->answer == LIN_TEXT) {
        printf("%s%.*s\n", skipped > 0 ? "..." : "", (int)(op->text_size - skipped),
               verify->history.texts.data + op->text + skipped);
    } else {
        printf("%s\n", op->answer == LIN_NIL ? "(nil)" : "OK");
    }
}

/* Prints the first reply that no linearization explains, and the preceding operations on its
 * key. */
static void print_culprit(const struct verify *verify)
{
    enum { BEFORE = 8 };
    uint32_t before[BEFORE];
    uint32_t count = 0;
    uint32_t culprit = verify->verdict.culprit;
    if (culprit == VERIFY_NONE) {
        return;
    }
    uint32_t key = verify->history.ops[culprit].key;
    printf("\nNo order of the operations explains the answer marked with >\n");
    for (uint32_t at = verify->history.keys[key].first; at != culprit;
         at = verify->history.ops[at].next) {
        if (verify->history.ops[at].kind != LIN_KINDS) {
            before[count++ % BEFORE] = at;
        }
    }
    for (uint32_t i = count > BEFORE ? count - BEFORE : 0; i < count; i++) {
        print_op(verify, before[i % BEFORE], " ");
    }
    print_op(verify, culprit, ">");
}

bool verify_is_sound(const struct verify_verdict *verdict)
{
    uint32_t broken = verdict->lost + verdict->doubled + verdict->went_back + verdict->made_up +
                      verdict->jobs_lost + verdict->jobs_doubled + verdict->torn +
                      verdict->unordered + verdict->overtaken;
    for (uint32_t level = 0; level < VERIFY_LEVELS; level++) {
        broken += verdict->broken[level];
    }
    return broken == 0;
}

static void print_levels(const struct verify *verify)
{
    const struct verify_verdict *verdict = &verify->verdict;
    for (uint32_t level = MINIDB_QUORUM; level <= MINIDB_STRONG; level++) {
        if (verify->options.levels[level]) {
            printf("  %-34s %u\n", verify_level_names[level], verdict->broken[level]);
        }
    }
    if (verdict->broken[MINIDB_DEFAULT] > 0) {
        printf("  %-34s %u\n", verify_level_names[0], verdict->broken[MINIDB_DEFAULT]);
    }
    if (verify->options.levels[MINIDB_ANY]) {
        printf("reads at ANY that went back          %u\n"
               "reads at ANY of what nobody wrote    %u\n",
               verdict->went_back, verdict->made_up);
    }
}

static void print_transactions(const struct verify *verify)
{
    const struct verify_verdict *verdict = &verify->verdict;
    if (verify->transactions.clients_count == 0) {
        printf("transactions over several keys were skipped: %s\n", verify->transactions.skipped);
        return;
    }
    printf("transactions over several keys       %u%s\n"
           "  reads that saw a part of one       %u\n"
           "  sets of keys without one order     %u\n",
           verdict->transactions,
           verify->transactions.is_tagged ? " (with a {tag}: the server refuses others)" : "",
           verdict->torn, verdict->unordered);
}

void verify_report(const struct verify *verify)
{
    const struct verify_verdict *verdict = &verify->verdict;
    print_timeline(verify);
    print_culprit(verify);
    printf("\n%u operations on %u keys: %u answered, %u refused, %u unknown\n",
           verify->history.count, verify->history.keys_count, verdict->answered, verdict->refused,
           verdict->unknown);
    if (verify->refusal[0] != '\0') {
        printf("last refusal: %s\n", verify->refusal);
    }
    printf("acknowledged writes that were lost   %u\n"
           "writes that were carried out twice   %u\n"
           "keys that are not linearizable, with their reads at\n",
           verdict->lost, verdict->doubled);
    print_levels(verify);
    printf("reads pipelined before a write       %u\n"
           "  that showed it                     %u\n",
           verdict->pairs, verdict->overtaken);
    print_transactions(verify);
    if (verify->queue.clients_count > 0) {
        printf("jobs that a queue handed out         %u\n"
               "  acknowledged and lost              %u\n"
               "  twice, or never pushed             %u\n",
               verdict->jobs, verdict->jobs_lost, verdict->jobs_doubled);
    }
    if (verdict->not_judged + verdict->not_read > 0) {
        printf("not judged: %u keys took too much work, %u could not be read in the end\n",
               verdict->not_judged, verdict->not_read);
    }
    printf("\n%s (seed %llu)\n",
           !verify_is_sound(verdict) ? "VIOLATED: promises were broken"
           : verdict->answered == 0  ? "NOTHING PROVED: no operation was answered"
           : verdict->not_read > 0   ? "NOT PROVED: some keys could not be read in the end"
                                     : "SOUND: every promise was kept",
           (unsigned long long)verify->options.seed);
}

/* ── the chart ───────────────────────────────────────────────────────────────────────────────── */

static double picture_x(const struct verify *verify, uint64_t at_us)
{
    uint64_t within_us = at_us < verify->end_us ? at_us : verify->end_us;
    return (double)within_us * (double)PICTURE_WIDTH / (double)(verify->end_us + 1);
}

static void draw_faults(const struct verify *verify, FILE *file)
{
    for (uint32_t i = 0; i < verify->faults_count; i++) {
        const struct verify_fault *fault = &verify->faults[i];
        double x = picture_x(verify, fault->begin_us);
        (void)fprintf(file,
                      "<rect class=\"fault\" x=\"%.1f\" y=\"%d\" width=\"%.1f\" height=\"%d\"/>"
                      "<text x=\"%.1f\" y=\"%d\">%s %.12s</text>\n",
                      x, PLOT_TOP, picture_x(verify, fault->end_us) - x, PLOT_HEIGHT, x + 2,
                      PLOT_TOP - 4 - (i % 2 == 0 ? 0 : 12), fault->name, fault->node);
    }
}

static void draw_bars(const struct verify *verify, FILE *file)
{
    struct span spans[PICTURE_BARS];
    spans_fill(verify, spans, PICTURE_BARS);
    uint32_t most = spans_most(spans, PICTURE_BARS);
    double width = (double)PICTURE_WIDTH / (double)PICTURE_BARS;
    (void)fprintf(file,
                  "<text x=\"%d\" y=\"16\" text-anchor=\"end\">the highest bar: %.0f operations a "
                  "second; red: not answered</text>\n",
                  PICTURE_WIDTH, most * 1e6 * (double)PICTURE_BARS / (double)(verify->end_us + 1));
    for (uint32_t i = 0; i < PICTURE_BARS; i++) {
        double answered = (double)spans[i].answered * (double)PLOT_HEIGHT / most;
        double failed = (double)spans[i].failed * (double)PLOT_HEIGHT / most;
        double bottom = PLOT_TOP + PLOT_HEIGHT;
        (void)fprintf(file,
                      "<rect class=\"answered\" x=\"%.1f\" y=\"%.1f\" width=\"%.1f\" "
                      "height=\"%.1f\"/><rect class=\"failed\" x=\"%.1f\" y=\"%.1f\" "
                      "width=\"%.1f\" height=\"%.1f\"/>\n",
                      i * width, bottom - answered, width - 1, answered, i * width,
                      bottom - answered - failed, width - 1, failed);
    }
}

bool verify_draw(const struct verify *verify)
{
    const struct verify_verdict *verdict = &verify->verdict;
    FILE *file = fopen(verify->options.svg, "we");
    if (file == NULL) {
        return false;
    }
    (void)fprintf(file,
                  "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"-%d 0 %d %d\" "
                  "font-family=\"sans-serif\" font-size=\"11\">\n"
                  "<style>.answered{fill:#2b8a3e}.failed{fill:#e03131}"
                  ".fault{fill:#f59f00;opacity:.25}.culprit{stroke:#e03131;stroke-width:2}"
                  "</style>\n<rect x=\"-%d\" width=\"100%%\" height=\"100%%\" fill=\"white\"/>\n"
                  "<text y=\"16\" font-size=\"14\">%s: %u operations, %u lost, %u carried out "
                  "twice</text>\n",
                  MARGIN, PICTURE_WIDTH + 2 * MARGIN, PICTURE_HEIGHT, MARGIN,
                  verify_is_sound(verdict) ? "sound" : "violated", verify->history.count,
                  verdict->lost, verdict->doubled);
    draw_faults(verify, file);
    draw_bars(verify, file);
    if (verdict->culprit != VERIFY_NONE) {
        double x = picture_x(verify, verify->history.ops[verdict->culprit].invoked_us);
        (void)fprintf(file,
                      "<line class=\"culprit\" x1=\"%.1f\" x2=\"%.1f\" y1=\"%d\" y2=\"%d\"/>\n", x,
                      x, PLOT_TOP, PLOT_TOP + PLOT_HEIGHT);
    }
    for (int i = 0; i <= 10; i++) {
        (void)fprintf(file, "<text x=\"%d\" y=\"%d\" text-anchor=\"middle\">%.1f s</text>\n",
                      i * PICTURE_WIDTH / 10, PLOT_TOP + PLOT_HEIGHT + 16,
                      (double)verify->end_us * i / 1e7);
    }
    (void)fprintf(file, "</svg>\n");
    return fclose(file) == 0;
}
