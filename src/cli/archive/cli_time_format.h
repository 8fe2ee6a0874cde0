/*
 * cli_time_format.h — parses and formats points in time as users type and read them.  All times are
 * in milliseconds since 1970.
 */
#pragma once

#include <stdint.h>

struct cli_time_text {
    char text[80];
};

/* Parses a time, which is local unless it names a zone.  Returns NULL, or a message if the text is
 * invalid or ambiguous.  A zone name changes TZ temporarily, so no other thread may be running. */
[[nodiscard]] const char *cli_time_parse(const char *text, uint64_t now_ms, uint64_t *out_ms);
/* Formats a time in UTC, as in "2026-12-26T14:02:59.000Z". */
struct cli_time_text cli_time_show(uint64_t time_ms);
/* Formats a time in UTC, followed by the local time if that differs. */
struct cli_time_text cli_time_show_local(uint64_t time_ms);
/* Formats a time for use in a file name, as in "20261226T140259.000Z". */
struct cli_time_text cli_time_compact(uint64_t time_ms);
