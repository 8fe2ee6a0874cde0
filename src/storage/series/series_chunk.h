/*
 * series_chunk.h — compresses the samples of a time series, up to 256 at a time.
 *
 * Times and values each form a column of 64-bit numbers, which is stored as its first number and
 * the differences from one number to the next.  Values become numbers by a power of ten if all of
 * them are short decimals, as most measurements are.  Otherwise their bits are used.
 *
 *   chunk   varint last time minus first time, the blocks of the times,
 *           u8 decimal places (255: bits), zigzag first number, the blocks of the values
 *   block   up to 64 differences:
 *           u8 width in bits (+ 128 if the block is sparse),
 *           if it is sparse: zigzag usual difference, u64 mask of the others, which alone follow,
 *           zigzag least difference,
 *           unless the width is 0: varint step, and for each difference the number of steps by
 *           which it exceeds the least, lowest bit first
 *
 * The number of samples and the last time are stored outside the chunk.  Effects carry chunks, so
 * the encoder's choices are part of the log's format.
 */
#pragma once

#include "base/compiler.h"
#include "base/endian.h"
#include "base/slice.h"

#include <math.h>

enum {
    SERIES_CHUNK_SAMPLES = 256,
    /* A sample takes at most 16 bytes, and the heads of all blocks less than two more for each. */
    SERIES_CHUNK_BYTES_MAX = 18 * SERIES_CHUNK_SAMPLES,
};

#define SERIES_TIME_MAX ((uint64_t)INT64_MAX)

struct series_sample {
    uint64_t time;
    double value;
};

/* Consecutive samples.  There is room for one more than a chunk holds, for an insertion. */
struct series_batch {
    uint32_t count;
    uint64_t times[SERIES_CHUNK_SAMPLES + 1];
    double values[SERIES_CHUNK_SAMPLES + 1];
};

/* Returns the bits of a value.  All NaNs have the same, since processors produce different ones. */
static inline uint64_t series_bits_of(double value)
{
    return isnan(value) ? UINT64_C(0x7ff8) << 48 : load_u64(&value);
}

static inline double series_value_of(uint64_t bits)
{
    double value;
    memcpy(&value, &bits, sizeof(value));
    return value;
}

/* Encodes `count` samples of the batch from index `first` on, and returns the chunk's size.  There
 * must be 1 to SERIES_CHUNK_SAMPLES, in ascending order of time. */
size_t series_chunk_encode(const struct series_batch *batch, uint32_t first, uint32_t count,
                           char out[SERIES_CHUNK_BYTES_MAX]);
/* Decodes an untrusted chunk of 1 to SERIES_CHUNK_SAMPLES samples.  Returns false, with an empty
 * batch, if it is malformed.  It does not check the order of the times. */
bool series_chunk_decode(struct slice chunk, uint32_t count, uint64_t last_time,
                         struct series_batch *out);
