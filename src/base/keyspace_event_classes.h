/*
 * keyspace_event_classes.h — the classes of keyspace notifications, and their letters in Redis's
 * notify-keyspace-events option.
 *
 * The bits are stored in the cluster's settings, so they must never be renumbered.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

enum event_class {
    CLASS_GENERIC = 1 << 0,        /* letter g */
    CLASS_STRING = 1 << 1,         /* letter $ */
    CLASS_LIST = 1 << 2,           /* letter l */
    CLASS_SET = 1 << 3,            /* letter s */
    CLASS_HASH = 1 << 4,           /* letter h */
    CLASS_ZSET = 1 << 5,           /* letter z */
    CLASS_EXPIRED = 1 << 6,        /* letter x */
    CLASS_EVICTED = 1 << 7,        /* letter e */
    CLASS_STREAM = 1 << 8,         /* letter t */
    CLASS_MODULE = 1 << 9,         /* letter d */
    CLASS_NEW = 1 << 10,           /* letter n */
    CLASS_OVERWRITTEN = 1 << 11,   /* letter o */
    CLASS_TYPE_CHANGED = 1 << 12,  /* letter c */
    CLASS_BY_KEY = 1 << 13,        /* letter K: publish on the key's channel */
    CLASS_BY_EVENT = 1 << 14,      /* letter E: publish on the event's channel */
    CLASS_MISS = 1 << 15,          /* letter m */
    CLASSES_USUAL = CLASS_NEW - 1, /* letter A: the alias for g$lshzxetd */
    CLASSES_COUNT = 16,
};

/* Parses a value of notify-keyspace-events into a bit mask of classes.  Returns false if the text
 * has an unknown letter. */
[[nodiscard]] bool event_classes_read(struct slice text, uint32_t *out);
/* A set of event classes as a NUL-terminated string: each letter appears once, in Redis's order. */
struct event_letters {
    char text[CLASSES_COUNT + 1];
};
struct event_letters event_classes_write(uint32_t classes);
