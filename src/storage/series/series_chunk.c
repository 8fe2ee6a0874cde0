/*
 * series_chunk.c — see series_chunk.h.
 */
#include "storage/series/series_chunk.h"

#include "base/assert.h"
#include "base/compare.h"
#include "base/wire_reader.h"

enum {
    BLOCK_NUMBERS = 64,
    BLOCK_IS_SPARSE = 128,
    /* What the mask and the usual difference of a sparse block cost, roughly. */
    SPARSE_BITS = 80,
    PLACES_MAX = 15,
    PLACES_OF_BITS = 255,
};

static const double powers_of_ten[PLACES_MAX + 1] = {
    1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15
};

static uint64_t low_bits(uint32_t count)
{
    return count == 64 ? UINT64_MAX : (UINT64_C(1) << count) - 1;
}

/* ── encoding ────────────────────────────────────────────────────────────────────────────────── */

static char *zigzag_write(char *to, uint64_t number)
{
    return varint_write(to, number << 1 ^ -(number >> 63));
}

/* Describes some differences as least + step * n, where n has `width` bits. */
struct grid {
    uint64_t least, step;
    uint32_t width;
};

static struct grid grid_of(const uint64_t *differences, uint32_t count)
{
    int64_t least = INT64_MAX, most = INT64_MIN;
    for (uint32_t i = 0; i < count; i++) {
        int64_t difference = (int64_t)differences[i];
        least = difference < least ? difference : least;
        most = difference > most ? difference : most;
    }
    struct grid grid = { .least = (uint64_t)least };
    if (least == most) {
        return grid;
    }
    /* The step is the greatest common divisor, which is mostly 1 after a few numbers. */
    for (uint32_t i = 0; i < count && grid.step != 1; i++) {
        for (uint64_t rest = differences[i] - grid.least; rest != 0;) {
            uint64_t divisor = rest;
            rest = grid.step % divisor;
            grid.step = divisor;
        }
    }
    ASSERT(grid.step > 0);
    grid.width = 64 - (uint32_t)__builtin_clzll(((uint64_t)most - grid.least) / grid.step);
    return grid;
}

static char *grid_write(char *to, struct grid grid, const uint64_t *differences, uint32_t count)
{
    to = zigzag_write(to, grid.least);
    if (grid.width == 0) {
        return to;
    }
    to = varint_write(to, grid.step);
    uint64_t word = 0;
    uint32_t used = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint64_t steps = differences[i] - grid.least;
        steps = grid.step > 1 ? steps / grid.step : steps;
        word |= steps << used;
        used += grid.width;
        if (used >= 64) {
            store_u64(to, word);
            to += sizeof(word);
            used -= 64;
            word = used == 0 ? 0 : steps >> (grid.width - used);
        }
    }
    store_u64(to, word);
    return to + (used + 7) / 8;
}

/* Returns the difference that more than half of them have, or any one if there is none. */
static uint64_t majority_of(const uint64_t *differences, uint32_t count)
{
    uint64_t candidate = 0;
    uint32_t lead = 0;
    for (uint32_t i = 0; i < count; i++) {
        candidate = lead == 0 ? differences[i] : candidate;
        lead = differences[i] == candidate ? lead + 1 : lead - 1;
    }
    return candidate;
}

static char *block_write(char *to, const uint64_t *differences, uint32_t count)
{
    struct grid dense = grid_of(differences, count);
    if (dense.width * count > SPARSE_BITS) {
        uint64_t usual = majority_of(differences, count);
        uint64_t others[BLOCK_NUMBERS], mask = 0;
        uint32_t kept = 0;
        for (uint32_t i = 0; i < count; i++) {
            others[kept] = differences[i];
            kept += differences[i] != usual;
            mask |= (uint64_t)(differences[i] != usual) << i;
        }
        struct grid sparse = 2 * kept < count ? grid_of(others, kept) : dense;
        if (2 * kept < count && SPARSE_BITS + sparse.width * kept < dense.width * count) {
            *to++ = (char)(BLOCK_IS_SPARSE + sparse.width);
            to = zigzag_write(to, usual);
            store_u64(to, mask);
            return grid_write(to + sizeof(mask), sparse, others, kept);
        }
    }
    *to++ = (char)dense.width;
    return grid_write(to, dense, differences, count);
}

/* Writes the differences between `count` numbers. */
static char *column_write(char *to, const uint64_t *numbers, uint32_t count)
{
    for (uint32_t at = 1; at < count; at += BLOCK_NUMBERS) {
        uint64_t differences[BLOCK_NUMBERS];
        uint32_t size = (uint32_t)min_u64(count - at, BLOCK_NUMBERS);
        for (uint32_t i = 0; i < size; i++) {
            differences[i] = numbers[at + i] - numbers[at + i - 1];
        }
        to = block_write(to, differences, size);
    }
    return to;
}

/* Multiplies the values by `power`.  Returns false unless a division restores each bit for bit. */
static bool values_scale(const double *values, uint32_t count, double power, uint64_t *out)
{
    for (uint32_t i = 0; i < count; i++) {
        double scaled = values[i] * power;
        if (!(fabs(scaled) < 0x1p52)) {
            return false;
        }
        int64_t number = (int64_t)(scaled + copysign(0.5, scaled));
        double restored = (double)number / power;
        if (load_u64(&restored) != load_u64(&values[i])) {
            return false;
        }
        out[i] = (uint64_t)number;
    }
    return true;
}

/* Turns values into numbers, and returns the decimal places that this has taken. */
static uint32_t numbers_of(const double *values, uint32_t count, uint64_t *out)
{
    for (uint32_t places = 0; places <= PLACES_MAX; places++) {
        if (values_scale(values, count, powers_of_ten[places], out)) {
            return places;
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        out[i] = series_bits_of(values[i]);
    }
    return PLACES_OF_BITS;
}

size_t series_chunk_encode(const struct series_batch *batch, uint32_t first, uint32_t count,
                           char out[SERIES_CHUNK_BYTES_MAX])
{
    ASSERT(count > 0 && count <= SERIES_CHUNK_SAMPLES && first + count <= batch->count);
    const uint64_t *times = batch->times + first;
    uint64_t numbers[SERIES_CHUNK_SAMPLES];
    char *to = column_write(varint_write(out, times[count - 1] - times[0]), times, count);
    *to++ = (char)numbers_of(batch->values + first, count, numbers);
    return (size_t)(column_write(zigzag_write(to, numbers[0]), numbers, count) - out);
}

/* ── decoding ────────────────────────────────────────────────────────────────────────────────── */

static uint64_t zigzag_read(struct wire *in)
{
    uint64_t number = wire_number(in);
    return number >> 1 ^ -(number & 1);
}

static void grid_read(struct wire *in, uint32_t width, uint32_t count, uint64_t *out)
{
    uint64_t least = zigzag_read(in);
    if (width == 0) {
        for (uint32_t i = 0; i < count; i++) {
            out[i] = least;
        }
        return;
    }
    uint64_t step = wire_number(in), mask = low_bits(width);
    struct slice packed = wire_bytes(in, (width * count + 7) / 8);
    if (in->has_failed) {
        memset(out, 0, count * sizeof(*out));
        return;
    }
    /* The copy lets the loops read whole words beyond the last number. */
    char bytes[(BLOCK_NUMBERS + 2) * sizeof(uint64_t)];
    slice_copy(bytes, packed);
    memset(bytes + packed.size, 0, 2 * sizeof(uint64_t));
    for (uint32_t i = 0, bit = 0; width <= 57 && i < count; i++, bit += width) {
        out[i] = least + step * (load_u64(bytes + bit / 8) >> bit % 8 & mask);
    }
    for (uint32_t i = 0, bit = 0; width > 57 && i < count; i++, bit += width) {
        uint64_t high = load_u64(bytes + bit / 8 + 8) << 1 << (63 - bit % 8);
        out[i] = least + step * ((load_u64(bytes + bit / 8) >> bit % 8 | high) & mask);
    }
}

static void block_read(struct wire *in, uint32_t count, uint64_t *out)
{
    uint32_t head = (uint32_t)wire_fixed(in, 1);
    uint32_t width = head % BLOCK_IS_SPARSE;
    if (width > 64) {
        wire_fail(in);
        width = 0;
    }
    if (head < BLOCK_IS_SPARSE) {
        grid_read(in, width, count, out);
        return;
    }
    uint64_t others[BLOCK_NUMBERS];
    grid_read(in, /* width= */ 0, count, out);
    uint64_t mask = wire_fixed(in, sizeof(mask)) & low_bits(count);
    uint32_t kept = (uint32_t)__builtin_popcountll(mask);
    grid_read(in, width, kept, others);
    for (uint32_t i = 0; i < kept; i++, mask &= mask - 1) {
        out[__builtin_ctzll(mask)] = others[i];
    }
}

static void column_read(struct wire *in, uint64_t number, uint32_t count, uint64_t *out)
{
    out[0] = number;
    for (uint32_t at = 1; at < count; at += BLOCK_NUMBERS) {
        block_read(in, (uint32_t)min_u64(count - at, BLOCK_NUMBERS), out + at);
    }
    for (uint32_t i = 1; i < count; i++) {
        out[i] = number += out[i];
    }
}

bool series_chunk_decode(struct slice chunk, uint32_t count, uint64_t last_time,
                         struct series_batch *out)
{
    ASSERT(count > 0 && count <= SERIES_CHUNK_SAMPLES);
    struct wire in = wire_of(chunk);
    uint64_t numbers[SERIES_CHUNK_SAMPLES];
    column_read(&in, last_time - wire_number(&in), count, out->times);
    uint64_t places = wire_fixed(&in, 1);
    column_read(&in, zigzag_read(&in), count, numbers);
    if (places > PLACES_MAX) {
        memcpy(out->values, numbers, count * sizeof(*numbers));
    } else if (places == 0) {
        for (uint32_t i = 0; i < count; i++) {
            out->values[i] = (double)(int64_t)numbers[i];
        }
    } else {
        double power = powers_of_ten[places];
        for (uint32_t i = 0; i < count; i++) {
            out->values[i] = (double)(int64_t)numbers[i] / power;
        }
    }
    bool is_good = !in.has_failed && in.left.size == 0 && out->times[count - 1] == last_time &&
                   (places <= PLACES_MAX || places == PLACES_OF_BITS);
    out->count = is_good ? count : 0;
    return is_good;
}
