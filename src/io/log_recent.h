/*
 * log_recent.h — a ring of the latest notable log events (log_events.def), for the node's status
 * page.
 *
 * That page has no password.  So an event keeps its numeric fields, but only those text fields that
 * name nodes, states and faults.  Files, addresses and reasons are dropped, since they may quote
 * anything.
 */
#pragma once

#include "io/log.h"

enum { LOG_RECENT_MAX = 64, LOG_RECENT_DETAILS_BYTES = 160 };

struct log_recent {
    /* The number of events ever added.  The newest is at index (count - 1) % LOG_RECENT_MAX. */
    uint64_t count;
    struct log_recent_event {
        /* The time of the event's latest occurrence. */
        uint64_t time_ms;
        /* The number of times that the event has occurred in a row. */
        uint32_t times;
        enum log_level level;
        /* The event's name and its explanation, both static strings from log_events.def. */
        const char *name, *meaning;
        /* An alert's page of the manual, or "" if it has none.  It is NULL for other events. */
        const char *runbook;
        /* The event's fields that are safe to publish, such as "node=n2 partitions=85". */
        char details[LOG_RECENT_DETAILS_BYTES];
    } events[LOG_RECENT_MAX];
};

/* Adds a log event to the ring of recent events, unless log_events.def ranks it as DETAIL.  Only
 * log.c calls this. */
void log_recent_add(struct log_recent *recent, uint64_t now_ms, enum log_level level,
                    const char *event, const struct log_field *fields);
/* Copies the log's recent notable events into `out`, regardless of the log level.  `log` may be
 * NULL. */
void log_recent_get(struct log *log, struct log_recent *out);
