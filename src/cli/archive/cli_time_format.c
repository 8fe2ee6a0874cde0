/*
 * cli_time_format.c — see cli_time_format.h.  The date, the time of day and the zone may be given
 * in any order.
 */
#include "cli/archive/cli_time_format.h"

#include "base/buffer.h"
#include "base/compiler.h"
#include "base/text.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <time.h>

enum { DAY_S = 86400, DIGITS_MAX = 13, ZONE_BYTES_MAX = 5 };

#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

static const char between_parts[] = " ,[]";
static const char unknown[] = "write it as 2026-12-26T14:02:59Z, \"2026-12-26 14:02\", 14:02, "
                              "\"10 minutes ago\" or Unix seconds";

/* The parts of a date and time that have been parsed so far.  A part of the date is 0 if it was not
 * given. */
struct typed {
    const char *at;
    int year, month, day, hour, minute, second, ms;
    /* The day of the week, where Monday is 1. */
    int weekday;
    int days_back, offset_s;
    bool has_clock, has_half_day, has_offset, has_day_word;
    /* The abbreviation of a time zone, such as CET. */
    struct slice zone;
    /* The full name of a time zone, such as Europe/Berlin. */
    struct slice place;
};

/* ── tokens ──────────────────────────────────────────────────────────────────────────────────── */

static size_t digits_at(const char *at)
{
    return strspn(at, "0123456789");
}

static uint64_t number_take(const char **at, size_t digits)
{
    uint64_t number = 0;
    for (; digits > 0; digits--) {
        number = number * 10 + (uint64_t)(*(*at)++ - '0');
    }
    return number;
}

static bool field_take(const char **at, size_t least, size_t most, int *out)
{
    size_t digits = digits_at(*at);
    *out = (int)number_take(at, digits < most ? digits : most);
    return digits >= least;
}

static bool skip(const char **at, char byte)
{
    bool is_there = **at == byte;
    *at += is_there;
    return is_there;
}

/* Consumes a decimal fraction and returns it in thousandths, or returns 0 if no fraction
 * follows. */
static int fraction_take(const char **at)
{
    int ms = 0;
    if ((**at == '.' || **at == ',') && digits_at(*at + 1) > 0) {
        *at += 1;
        for (int weight = 100; digits_at(*at) > 0; weight /= 10) {
            ms += weight * (int)number_take(at, 1);
        }
    }
    return ms;
}

static struct slice word_take(const char **at)
{
    *at += strspn(*at, " ");
    struct slice word = { *at, 0 };
    while (text_lower(**at) >= 'a' && text_lower(**at) <= 'z') {
        *at += 1;
        word.size += 1;
    }
    *at += strspn(*at, " ");
    return word;
}

static bool abbreviates(struct slice word, const char *name, size_t least)
{
    return word.size >= least && strncasecmp(word.data, name, word.size) == 0;
}

/* Consumes `word`, ignoring case, and returns true.  Consumes nothing if the text continues
 * differently. */
static bool word_skip(const char **at, const char *word)
{
    const char *from = *at + strspn(*at, " ");
    size_t size = strlen(word);
    bool is_there = strncasecmp(from, word, size) == 0 && strspn(from + size, LETTERS) == 0;
    *at = is_there ? from + size : *at;
    return is_there;
}

/* Consumes "am" or "pm" and returns the hours to add, 0 or 12.  Returns -1 if neither follows. */
static int half_day_take(const char **at)
{
    return word_skip(at, "am") || word_skip(at, "a.m.")   ? 0
           : word_skip(at, "pm") || word_skip(at, "p.m.") ? 12
                                                          : -1;
}

/* ── times without a calendar ────────────────────────────────────────────────────────────────── */

static uint64_t unit_seconds(struct slice word)
{
    static const struct {
        const char *name;
        uint32_t seconds;
    } units[] = { { "seconds", 1 },  { "secs", 1 },   { "minutes", 60 }, { "mins", 60 },
                  { "hours", 3600 }, { "hrs", 3600 }, { "days", DAY_S }, { "weeks", 7 * DAY_S } };
    for (size_t i = 0; i < ARRAY_COUNT(units); i++) {
        if (abbreviates(word, units[i].name, 1)) {
            return units[i].seconds;
        }
    }
    return 0;
}

/* Parses a relative time such as "now", "an hour ago" or "1h 30m ago". */
static bool relative_parse(const char *at, uint64_t now_ms, uint64_t *out_ms)
{
    *out_ms = now_ms;
    for (bool is_first = true;; is_first = false) {
        int count = 0;
        if (!field_take(&at, 1, 8, &count)) {
            struct slice word = word_take(&at);
            if (!abbreviates(word, "an", 1)) {
                return *at == '\0' && slice_equal_nocase(word, is_first ? "now" : "ago");
            }
            count = 1;
        }
        uint64_t thousandths = (uint64_t)count * 1000;
        thousandths += *at == '.' ? (uint64_t)fraction_take(&at) : 0;
        uint64_t unit = unit_seconds(word_take(&at));
        if (unit == 0 || thousandths * unit > *out_ms) {
            return false;
        }
        *out_ms -= thousandths * unit;
    }
}

/* Parses a Unix time in seconds (10 digits) or milliseconds (13 digits).  Numbers of other lengths
 * are more likely to be dates. */
static bool unix_parse(const char *at, uint64_t *out_ms)
{
    (void)skip(&at, '@');
    size_t digits = digits_at(at);
    if (digits != 10 && digits != DIGITS_MAX) {
        return false;
    }
    *out_ms = number_take(&at, digits);
    if (digits == 10) {
        *out_ms = *out_ms * 1000 + (uint64_t)fraction_take(&at);
    }
    return at[strspn(at, " ")] == '\0';
}

/* ── the parts of a date and time ────────────────────────────────────────────────────────────── */

static bool clock_take(struct typed *typed)
{
    const char **at = &typed->at;
    bool is_compact = digits_at(*at) == 6;
    bool is_good = !typed->has_clock && field_take(at, 1, 2, &typed->hour);
    if (is_good && (is_compact || skip(at, ':'))) {
        is_good = field_take(at, 2, 2, &typed->minute);
    }
    if (is_good && (is_compact || skip(at, ':'))) {
        is_good = field_take(at, 2, 2, &typed->second);
        typed->ms = fraction_take(at);
    }
    typed->has_clock = true;
    return is_good && digits_at(*at) == 0;
}

static bool offset_take(struct typed *typed)
{
    int sign = *typed->at++ == '-' ? -1 : 1;
    int hours = 0;
    int minutes = 0;
    bool is_good = typed->has_clock && typed->offset_s == 0 && field_take(&typed->at, 1, 2, &hours);
    if (skip(&typed->at, ':') || digits_at(typed->at) > 0) {
        is_good = is_good && field_take(&typed->at, 2, 2, &minutes);
    }
    typed->has_offset = true;
    typed->offset_s = sign * (hours * 3600 + minutes * 60);
    return is_good && hours < 24 && minutes < 60;
}

/* Consumes a numeric date such as 2026-12-26, 20261226, 26.12.2026 or 12/26/2026.  Returns NULL, or
 * an error message. */
static const char *date_take(struct typed *typed)
{
    const char **at = &typed->at;
    size_t digits = digits_at(*at);
    char mark = (*at)[digits];
    bool is_year_first = digits >= 4;
    int first = 0;
    int second = 0;
    int third = 0;
    if (typed->year + typed->month + typed->day != 0 || !field_take(at, 1, 4, &first) ||
        (digits != 8 && !skip(at, mark)) || !field_take(at, 1, 2, &second) ||
        (digits != 8 && !skip(at, mark)) || !field_take(at, 1, is_year_first ? 2 : 4, &third) ||
        digits_at(*at) > 0 || second == 0) {
        return unknown;
    }
    if (!is_year_first && third < 100) {
        return "it is ambiguous which number is the year; write the date as YYYY-MM-DD";
    }
    if (!is_year_first && first <= 12 && second <= 12 && first != second) {
        return "it is ambiguous whether the day or the month comes first; write YYYY-MM-DD";
    }
    bool is_month_first = !is_year_first && first <= 12;
    typed->year = is_year_first ? first : third;
    typed->month = is_month_first ? first : second;
    typed->day = is_year_first ? third : is_month_first ? second : first;
    return NULL;
}

static bool name_take(struct typed *typed)
{
    static const char *const names[] = {
        "january",   "february",  "march",   "april",    "may",      "june",   "july",
        "august",    "september", "october", "november", "december", "monday", "tuesday",
        "wednesday", "thursday",  "friday",  "saturday", "sunday",
    };
    int half_day = half_day_take(&typed->at);
    if (half_day >= 0) {
        bool is_good = !typed->has_half_day && typed->hour >= 1 && typed->hour <= 12;
        typed->has_half_day = true;
        typed->hour = typed->hour % 12 + half_day;
        return is_good;
    }
    struct slice word = word_take(&typed->at);
    for (int i = 0; i < (int)ARRAY_COUNT(names); i++) {
        if (abbreviates(word, names[i], 3)) {
            bool is_new = (i < 12 ? typed->month : typed->weekday) == 0;
            typed->weekday = i >= 12 ? i - 11 : typed->weekday;
            typed->month = i < 12 ? i + 1 : typed->month;
            (void)skip(&typed->at, '.');
            return is_new;
        }
    }
    if (slice_equal_nocase(word, "noon")) {
        bool is_good = !typed->has_clock;
        typed->has_clock = typed->has_half_day = true;
        typed->hour = 12;
        return is_good;
    }
    if (slice_equal_nocase(word, "today") || slice_equal_nocase(word, "yesterday")) {
        typed->days_back = slice_equal_nocase(word, "yesterday");
        typed->has_day_word = true;
    } else if (slice_equal_nocase(word, "z") || slice_equal_nocase(word, "utc") ||
               slice_equal_nocase(word, "gmt")) {
        typed->has_offset = true;
        return typed->offset_s == 0;
    } else if (!slice_equal_nocase(word, "t") && !slice_equal_nocase(word, "at") &&
               !slice_equal_nocase(word, "of")) {
        bool is_good = typed->has_clock && typed->zone.size == 0 && word.size >= 2 &&
                       word.size <= ZONE_BYTES_MAX;
        typed->zone = word;
        return is_good;
    }
    return true;
}

/* Consumes a date with a month name, such as "26-Dec-2026", or "26/Dec/2026:" as in the log of a
 * web server. */
static bool named_date_take(struct typed *typed, char mark)
{
    const char **at = &typed->at;
    bool is_good = typed->year + typed->month + typed->day == 0 &&
                   field_take(at, 1, 2, &typed->day) && skip(at, mark) && name_take(typed) &&
                   typed->month != 0 && skip(at, mark) && field_take(at, 4, 4, &typed->year) &&
                   digits_at(*at) == 0;
    (void)skip(at, ':');
    return is_good;
}

/* Consumes a year such as "2026", or a day of the month such as "26" or "26th". */
static bool year_or_day_take(struct typed *typed, size_t digits)
{
    const char **at = &typed->at;
    int *field = digits == 4 ? &typed->year : &typed->day;
    bool is_good = *field == 0 && digits <= 4 && field_take(at, 1, 4, field) && *field != 0;
    (void)(digits > 2 || word_skip(at, "st") || word_skip(at, "nd") || word_skip(at, "rd") ||
           word_skip(at, "th"));
    return is_good;
}

static bool place_take(struct typed *typed)
{
    bool is_new = typed->place.size == 0;
    typed->place = slice_make(typed->at, strspn(typed->at, LETTERS "0123456789/_+-"));
    typed->at += typed->place.size;
    return is_new;
}

static const char *parts_take(struct typed *typed)
{
    for (; *typed->at != '\0'; typed->at += strspn(typed->at, between_parts)) {
        size_t digits = digits_at(typed->at);
        const char *after = typed->at + digits;
        char next = *after;
        const char *why = NULL;
        bool is_good = true;
        if (*typed->at != '/' && typed->at[strspn(typed->at, LETTERS)] == '/') {
            is_good = place_take(typed);
        } else if (digits == 0) {
            is_good = next == '+' || next == '-' ? offset_take(typed) : name_take(typed);
        } else if (next == ':' || (digits == 6 && typed->day != 0) || half_day_take(&after) >= 0) {
            is_good = clock_take(typed);
        } else if ((next == '-' || next == '/') && strspn(after + 1, LETTERS) > 0) {
            is_good = named_date_take(typed, next);
        } else if (digits == 8 || next == '-' || next == '/' || next == '.') {
            why = date_take(typed);
        } else {
            is_good = year_or_day_take(typed, digits);
        }
        if (why != NULL || !is_good) {
            return is_good ? why : unknown;
        }
    }
    bool has_date = typed->month != 0 && typed->day != 0;
    if (has_date ? typed->has_day_word
                 : typed->weekday + typed->year + typed->month + typed->day != 0) {
        return unknown;
    }
    return typed->has_clock ? NULL
           : has_date || typed->has_day_word
               ? "a day alone is ambiguous: it may mean its start or its end; add a time of day, "
                 "and put both in one pair of quotes"
               : unknown;
}

/* ── from the parts to a time ────────────────────────────────────────────────────────────────── */

static struct tm local_at(time_t seconds)
{
    struct tm local = { .tm_zone = "" };
    tzset();
    (void)localtime_r(&seconds, &local);
    return local;
}

static void date_complete(struct typed *typed, time_t now)
{
    struct tm today = { 0 };
    now += typed->has_offset ? typed->offset_s : local_at(now).tm_gmtoff;
    now -= (time_t)typed->days_back * DAY_S;
    (void)gmtime_r(&now, &today);
    typed->year = typed->year != 0 ? typed->year : today.tm_year + 1900;
    if (typed->month == 0) {
        typed->month = today.tm_mon + 1;
        typed->day = today.tm_mday;
    }
}

/* Finds the UTC offset at which local clocks show the time `shown`, by trying the offsets of the
 * day before and the day after.  Returns NULL, or an error message unless exactly one fits. */
static const char *offset_find(struct typed *typed, time_t shown)
{
    const long offsets[] = { local_at(shown - DAY_S).tm_gmtoff, local_at(shown + DAY_S).tm_gmtoff };
    int fitting = 0;
    for (int i = offsets[0] == offsets[1] ? 1 : 0; i < 2; i++) {
        struct tm local = local_at(shown - offsets[i]);
        if (local.tm_gmtoff == offsets[i] &&
            (typed->zone.size == 0 || slice_equal_nocase(typed->zone, local.tm_zone))) {
            typed->offset_s = (int)offsets[i];
            fitting += 1;
        }
    }
    return fitting == 1   ? NULL
           : fitting == 2 ? "it is ambiguous: clocks showed it twice, as daylight saving time "
                            "ended; add an offset such as +01:00"
           : typed->zone.size > 0
               ? "short names of zones other than this machine's are ambiguous; write a name such "
                 "as Europe/Berlin, or an offset such as +01:00"
               : "clocks skipped that time, as daylight saving time began";
}

static const char *resolve(struct typed typed, uint64_t now_ms, uint64_t *out_ms)
{
    date_complete(&typed, (time_t)(now_ms / 1000));
    struct tm parts = {
        .tm_year = typed.year - 1900,
        .tm_mon = typed.month - 1,
        .tm_mday = typed.day,
        .tm_hour = typed.hour,
        .tm_min = typed.minute,
        .tm_sec = typed.second,
    };
    /* timegm normalises fields that are out of range, which lets the check below detect invalid
     * dates. */
    time_t shown = timegm(&parts);
    if (parts.tm_mon != typed.month - 1 || parts.tm_mday != typed.day || typed.minute > 59 ||
        typed.second > 59) {
        return "there is no such date or time";
    }
    if (typed.weekday != 0 && typed.weekday % 7 != parts.tm_wday) {
        return "that date falls on another day of the week";
    }
    const char *why = typed.has_offset ? NULL : offset_find(&typed, shown);
    *out_ms = (uint64_t)(shown - typed.offset_s) * 1000 + (uint64_t)typed.ms;
    return shown < typed.offset_s ? "it is before 1970" : why;
}

/* Returns true if `path` is a time zone file.  The C library would silently treat an invalid or
 * missing file as UTC. */
static bool is_zone_file(const char *path)
{
    char magic[4] = "";
    FILE *file = fopen(path, "re");
    bool is_read = file != NULL && fread(magic, sizeof(magic), 1, file) == 1;
    if (file != NULL) {
        (void)fclose(file);
    }
    return is_read && memcmp(magic, "TZif", sizeof(magic)) == 0;
}

/* Resolves a time in a named zone such as Europe/Berlin.  It sets TZ temporarily, because the C
 * library converts only in the zone that TZ names. */
static const char *resolve_at_place(struct typed typed, uint64_t now_ms, uint64_t *out_ms)
{
    char path[PATH_MAX];
    const char *zones = getenv("TZDIR");
    (void)snprintf(path, sizeof(path), "%s/%.*s",
                   zones != NULL && zones[0] == '/' ? zones : "/usr/share/zoneinfo",
                   (int)typed.place.size, typed.place.data);
    struct buffer own = { 0 };
    const char *zone = getenv("TZ");
    if (zone != NULL) {
        buffer_append(&own, zone, strlen(zone) + 1);
    }
    const char *why = is_zone_file(path) && setenv("TZ", path, 1) == 0
                          ? resolve(typed, now_ms, out_ms)
                          : "this machine knows no such zone; spell it like Europe/Berlin, install "
                            "tzdata, or write an offset such as +01:00";
    (void)(own.size > 0 ? setenv("TZ", own.data, 1) : unsetenv("TZ"));
    tzset();
    buffer_free(&own);
    return why;
}

const char *cli_time_parse(const char *text, uint64_t now_ms, uint64_t *out_ms)
{
    struct typed typed = { .at = text + strspn(text, between_parts) };
    if (unix_parse(typed.at, out_ms) || relative_parse(typed.at, now_ms, out_ms)) {
        return NULL;
    }
    const char *why = parts_take(&typed);
    return why != NULL            ? why
           : typed.place.size > 0 ? resolve_at_place(typed, now_ms, out_ms)
                                  : resolve(typed, now_ms, out_ms);
}

/* ── formatting ──────────────────────────────────────────────────────────────────────────────── */

static struct cli_time_text utc_show(uint64_t time_ms, bool is_compact)
{
    struct cli_time_text out;
    struct tm parts = { 0 };
    time_t seconds = (time_t)(time_ms / 1000);
    (void)gmtime_r(&seconds, &parts);
    size_t size = strftime(out.text, 32, is_compact ? "%Y%m%dT%H%M%S" : "%FT%T", &parts);
    (void)snprintf(out.text + size, sizeof(out.text) - size, ".%03uZ", (unsigned)(time_ms % 1000));
    return out;
}

struct cli_time_text cli_time_show(uint64_t time_ms)
{
    return utc_show(time_ms, /* is_compact= */ false);
}

struct cli_time_text cli_time_compact(uint64_t time_ms)
{
    return utc_show(time_ms, /* is_compact= */ true);
}

struct cli_time_text cli_time_show_local(uint64_t time_ms)
{
    struct cli_time_text out = cli_time_show(time_ms);
    struct tm local = local_at((time_t)(time_ms / 1000));
    size_t size = strlen(out.text);
    if (local.tm_gmtoff == 0 ||
        strftime(out.text + size, sizeof(out.text) - size, " (%F %T %Z)", &local) == 0) {
        out.text[size] = '\0';
    }
    return out;
}
