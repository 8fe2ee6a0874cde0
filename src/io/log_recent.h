/*
 * log_recent.h — the latest events that tell a node's story (log_events.def), for its status page.
 *
 * That page has no password.  So an event keeps its numbers, and of its texts only those that name
 * nodes, states and faults: no files, addresses or reasons, which may quote anything.
 */
#pragma once

#include "io/log.h"

enum { LOG_RECENT_MAX = 64, LOG_RECENT_DETAILS_BYTES = 160 };

struct log_recent {
    uint64_t count; /* ever; the newest is at (count - 1) % LOG_RECENT_MAX */
    struct log_recent_event {
        uint64_t time_ms; /* of the last time */
        uint32_t times;   /* in a row */
        enum log_level level;
        const char *name, *meaning;             /* static */
        char details[LOG_RECENT_DETAILS_BYTES]; /* "node=n2 partitions=85" */
    } events[LOG_RECENT_MAX];
};

/* For log.c.  Events that are not part of the story are passed over. */
void log_recent_add(struct log_recent *recent, uint64_t now_ms, enum log_level level,
                    const char *event, const struct log_field *fields);
/* A copy, whatever the log's level is.  `log` may be NULL. */
void log_recent_get(struct log *log, struct log_recent *out);
