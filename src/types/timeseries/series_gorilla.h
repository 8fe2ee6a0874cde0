/*
 * series_gorilla.h — the compression that Redis uses for the chunks of a time series in RDB.
 *
 * It follows Facebook's Gorilla.  Bits are written lowest first.  Each sample after the first has:
 *
 *   time    0 to 6 ones, ended by a zero unless there are 6.  They select 0, 5, 8, 11, 15, 32 or 64
 *           bits for the signed change of the distance between samples.
 *   value   0 if its bits are those of the previous value.  Otherwise their XOR follows, after 1 0
 *           if it fits the current window, or after 1 1 and a new window: 5 bits for the number of
 *           leading zeros, and 6 for its length minus one.
 */
#pragma once

#include "base/buffer.h"
#include "storage/series/series_chunk.h"

/* The state of a chunk after some of its samples, the same for writing and reading. */
struct gorilla {
    /* The number of bits so far. */
    uint64_t bits;
    /* The last sample's time, its distance from the one before, and its value's bits. */
    uint64_t time, distance, value;
    /* The number of bits before and after the window. */
    uint32_t leading, trailing;
};

static inline struct gorilla gorilla_begin(uint64_t first_time, uint64_t first_value)
{
    return (
        struct gorilla){ .time = first_time, .value = first_value, .leading = 32, .trailing = 32 };
}

/* Appends a sample to `data`, which is empty at first.  It is kept padded with zeros to whole words
 * and one more, as Redis needs it. */
void gorilla_write(struct gorilla *state, struct series_sample sample, struct buffer *data);
/* Reads the next sample of untrusted data into `state`.  Returns false if it is malformed. */
[[nodiscard]] bool gorilla_read(struct gorilla *state, struct slice data);
