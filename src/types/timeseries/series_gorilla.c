/*
 * series_gorilla.c — see series_gorilla.h.
 */
#include "types/timeseries/series_gorilla.h"

#include "base/compare.h"

enum { LEADING_BITS = 5, LENGTH_BITS = 6, ONES_MAX = 6 };

static const uint8_t change_widths[ONES_MAX + 1] = { 0, 5, 8, 11, 15, 32, 64 };

static uint64_t cut_to(uint64_t number, uint32_t width)
{
    return width < 64 ? number & ((UINT64_C(1) << width) - 1) : number;
}

static uint64_t sign_extended(uint64_t number, uint32_t width)
{
    uint64_t sign = width > 0 ? UINT64_C(1) << (width - 1) : 0;
    return (cut_to(number, width) ^ sign) - sign;
}

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

static void put(struct gorilla *state, struct buffer *data, uint64_t number, uint32_t width)
{
    while (data->size < ((state->bits + width) / 64 + 2) * sizeof(uint64_t)) {
        buffer_append(data, &(uint64_t){ 0 }, sizeof(uint64_t));
    }
    char *word = data->data + state->bits / 64 * sizeof(uint64_t);
    uint32_t used = state->bits % 64;
    number = cut_to(number, width);
    store_u64(word, load_u64(word) | number << used);
    store_u64(word + sizeof(uint64_t), number >> 1 >> (63 - used));
    state->bits += width;
}

void gorilla_write(struct gorilla *state, struct series_sample sample, struct buffer *data)
{
    uint64_t change = sample.time - state->time - state->distance;
    uint32_t ones = 0;
    while (sign_extended(change, change_widths[ones]) != change) {
        ones += 1;
    }
    put(state, data, (UINT64_C(1) << ones) - 1, ones + (ones < ONES_MAX));
    put(state, data, change, change_widths[ones]);
    state->distance += change;
    state->time = sample.time;

    uint64_t flipped = series_bits_of(sample.value) ^ state->value;
    state->value ^= flipped;
    if (flipped == 0) {
        put(state, data, 0, 1);
        return;
    }
    uint32_t leading = (uint32_t)min_u64((uint64_t)__builtin_clzll(flipped), 31);
    uint32_t trailing = (uint32_t)__builtin_ctzll(flipped);
    bool keeps_window =
        leading >= state->leading && trailing >= state->trailing &&
        leading + trailing < state->leading + state->trailing + LEADING_BITS + LENGTH_BITS;
    put(state, data, keeps_window ? 1 : 3, 2);
    if (!keeps_window) {
        state->leading = leading;
        state->trailing = trailing;
        put(state, data, leading | (63 - leading - trailing) << LEADING_BITS,
            LEADING_BITS + LENGTH_BITS);
    }
    put(state, data, flipped >> state->trailing, 64 - state->leading - state->trailing);
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

/* Returns the next bits without taking them.  Beyond the end of the data they are zeros. */
static uint64_t peek(const struct gorilla *state, struct slice data)
{
    char padded[2 * sizeof(uint64_t)] = { 0 };
    size_t at = min_u64(state->bits / 8, data.size);
    const char *from = padded;
    if (LIKELY(data.size - at >= sizeof(padded))) {
        from = data.data + at;
    } else if (at < data.size) {
        memcpy(padded, data.data + at, data.size - at);
    }
    uint32_t used = state->bits % 8;
    return load_u64(from) >> used | load_u64(from + sizeof(uint64_t)) << 1 << (63 - used);
}

static uint64_t take(struct gorilla *state, struct slice data, uint32_t width)
{
    uint64_t number = cut_to(peek(state, data), width);
    state->bits += width;
    return number;
}

bool gorilla_read(struct gorilla *state, struct slice data)
{
    uint32_t ones = (uint32_t)__builtin_ctzll(~peek(state, data) | 1 << ONES_MAX);
    state->bits += ones + (ones < ONES_MAX);
    if (ones > 0) {
        uint32_t width = change_widths[ones];
        state->distance += sign_extended(take(state, data, width), width);
    }
    state->time += state->distance;
    if (take(state, data, 1) != 0) {
        if (take(state, data, 1) != 0) {
            state->leading = (uint32_t)take(state, data, LEADING_BITS);
            uint32_t length = 1 + (uint32_t)take(state, data, LENGTH_BITS);
            if (state->leading + length > 64) {
                return false;
            }
            state->trailing = 64 - state->leading - length;
        }
        state->value ^= take(state, data, 64 - state->leading - state->trailing) << state->trailing;
    }
    return state->bits <= 8 * (uint64_t)data.size;
}
