/*
 * event_classes.h — the letters of notify-keyspace-events, as Redis has them.
 *
 * The bits stand in the cluster's settings: never renumber.
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"

#include <stdint.h>

enum event_class {
    CLASS_GENERIC = 1 << 0,        /* g */
    CLASS_STRING = 1 << 1,         /* $ */
    CLASS_LIST = 1 << 2,           /* l */
    CLASS_SET = 1 << 3,            /* s */
    CLASS_HASH = 1 << 4,           /* h */
    CLASS_ZSET = 1 << 5,           /* z */
    CLASS_EXPIRED = 1 << 6,        /* x */
    CLASS_EVICTED = 1 << 7,        /* e */
    CLASS_STREAM = 1 << 8,         /* t */
    CLASS_MODULE = 1 << 9,         /* d */
    CLASS_NEW = 1 << 10,           /* n */
    CLASS_OVERWRITTEN = 1 << 11,   /* o */
    CLASS_TYPE_CHANGED = 1 << 12,  /* c */
    CLASS_BY_KEY = 1 << 13,        /* K: on a channel for each key */
    CLASS_BY_EVENT = 1 << 14,      /* E: on a channel for each event */
    CLASS_MISS = 1 << 15,          /* m */
    CLASSES_USUAL = CLASS_NEW - 1, /* A */
    CLASSES_COUNT = 16,
};

/* False: a letter is none. */
MUST_USE bool event_classes_read(struct slice text, uint32_t *out);
/* Each once, in Redis's order, with a NUL behind. */
struct event_letters {
    char text[CLASSES_COUNT + 1];
};
struct event_letters event_classes_write(uint32_t classes);
