/*
 * cli_time.h — points in time as people type and read them.  All are in ms since 1970.
 */
#pragma once

#include "base/compiler.h"

#include <stdint.h>

struct cli_time_text {
    char text[80];
};

/* NULL, or why the text does not name exactly one time.  Without a zone it is local time.  The
 * name of a zone changes TZ for a moment, so no other thread may run then. */
MUST_USE const char *cli_time_parse(const char *text, uint64_t now_ms, uint64_t *out_ms);
/* "2026-12-26T14:02:59.000Z" */
struct cli_time_text cli_time_show(uint64_t time_ms);
/* The same, followed by the local time where that is another. */
struct cli_time_text cli_time_show_local(uint64_t time_ms);
/* "20261226T140259.000Z", for names of files. */
struct cli_time_text cli_time_compact(uint64_t time_ms);
