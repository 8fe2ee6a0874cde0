/*
 * log_repeats.h — a failure that repeats is logged at once, and then less and less often.
 *
 * Lines are the same when their event and their texts are; numbers may differ.  Pure, and private
 * to log.c.
 */
#pragma once

#include "io/log.h"

enum {
    LOG_REPEATS_MAX = 32, /* different lines that are remembered */
    LOG_PAUSE_FIRST_MS = 4000,
    LOG_PAUSE_MAX_MS = 60000,
};

struct log_repeats {
    struct log_repeat {
        uint64_t key; /* 0: free */
        uint64_t written_ms, pause_ms;
        uint64_t left_out; /* since then */
    } lines[LOG_REPEATS_MAX];
};

/* True: the line is to be written, and stands for *out_left_out more. */
bool log_repeats_pass(struct log_repeats *repeats, const char *event,
                      const struct log_field *fields, uint64_t now_ms, uint64_t *out_left_out);
