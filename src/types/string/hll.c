/*
 * hll.c — see hll.h.
 */
#include "types/string/hll.h"

#include "base/endian.h"
#include "base/murmur.h"

#include <math.h>

enum {
    HEAD_BYTES = HLL_HEAD_BYTES,
    INDEX_BITS = 14, /* of an element's hash: its register */
    HASH_BITS = 64 - INDEX_BITS,
    DENSE = 0,
    SPARSE = 1,
    SPARSE_VALUE_MAX = 32,
    SPARSE_REPEAT_MAX = 4,
    SPARSE_SHORT_ZEROS = 64,
};

typedef uint64_t words __attribute__((vector_size(16)));

/* ── elements ────────────────────────────────────────────────────────────────────────────────── */

/* The number that the element gives to the register *out_at. */
static unsigned char number_of(struct slice element, uint32_t *out_at)
{
    uint64_t bits = murmur_hash(element, /* seed= */ 0xadc83b19);
    *out_at = bits % HLL_REGISTERS;
    /* How many bits up to the first that is set; one behind the last always is. */
    uint64_t rest = bits >> INDEX_BITS | UINT64_C(1) << HASH_BITS;
    return (unsigned char)(__builtin_ctzll(rest) + 1);
}

bool hll_add(struct hll *hll, struct slice element)
{
    uint32_t at = 0;
    unsigned char number = number_of(element, &at);
    if (number <= hll->registers[at]) {
        return false;
    }
    hll->registers[at] = number;
    return true;
}

bool hll_is_dense(struct slice value)
{
    return value.size == HLL_BYTES_MAX && memcmp(value.data, "HYLL", 4) == 0 &&
           value.data[4] == DENSE;
}

struct hll_update hll_update_of(struct slice element)
{
    uint32_t at = 0;
    unsigned number = number_of(element, &at);
    size_t bit = HEAD_BYTES * 8 + at * 6;
    size_t place = (bit + 5) / 8 - 1; /* the last register has no byte behind it */
    return (struct hll_update){ place, (unsigned)(bit - place * 8), number };
}

bool hll_update_changes(struct hll_update update, const char *value)
{
    return update.number > (load_u16(value + update.place) >> update.shift & 63);
}

static void head_write(char *to, char form)
{
    memset(to, 0, HEAD_BYTES);
    memcpy(to, "HYLL", 4);
    to[4] = form;
    to[HEAD_BYTES - 1] = (char)128; /* the count is out of date */
}

void hll_update_apply(struct hll_update update, char *value)
{
    if (hll_update_changes(update, value)) {
        unsigned others = load_u16(value + update.place) & ~(63u << update.shift);
        store_u16(value + update.place, (uint16_t)(others | update.number << update.shift));
        head_write(value, DENSE);
    }
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

static void raise_to(struct hll *hll, uint32_t at, unsigned value)
{
    if (value > hll->registers[at]) {
        hll->registers[at] = (unsigned char)value;
    }
}

/* Sixteen registers at a time: in each word, eight of six bits are spread to a byte each. */
static void merge_dense(struct hll *hll, const char *bytes)
{
    for (size_t i = 0; i < HLL_REGISTERS; i += sizeof(words), bytes += 12) {
        words x = (words){ load_u64(bytes - 2), load_u64(bytes + 4) } >> 16;
        x = (x & 0xffffff) | (x >> 24) << 32;
        x = (x & 0x00000fff00000fff) | (x & 0x00fff00000fff000) << 4;
        x = (x & 0x003f003f003f003f) | (x & 0x0fc00fc00fc00fc0) << 2;
        unsigned char read[sizeof(words)];
        memcpy(read, &x, sizeof(x));
        for (uint32_t r = 0; r < sizeof(words); r++) {
            unsigned char *held = &hll->registers[i + r];
            *held = read[r] > *held ? read[r] : *held;
        }
    }
}

static bool merge_sparse(struct hll *hll, struct slice runs)
{
    uint32_t at = 0;
    for (size_t i = 0; i < runs.size; i++) {
        unsigned byte = (unsigned char)runs.data[i];
        unsigned value = 0;
        uint32_t count = (byte & 63) + 1;
        if (byte >= 128) {
            value = (byte >> 2 & 31) + 1;
            count = (byte & 3) + 1;
        } else if (byte >= 64) {
            if (++i == runs.size) {
                return false;
            }
            count = ((byte & 63) << 8 | (unsigned char)runs.data[i]) + 1;
        }
        if (count > HLL_REGISTERS - at) {
            return false;
        }
        for (uint32_t end = at + count; value > 0 && at < end; at++) {
            raise_to(hll, at, value);
        }
        at += value > 0 ? 0 : count;
    }
    return at == HLL_REGISTERS;
}

enum hll_result hll_merge(struct hll *hll, struct slice value)
{
    if (value.size < HEAD_BYTES || memcmp(value.data, "HYLL", 4) != 0) {
        return HLL_NOT_ONE;
    }
    if (hll_is_dense(value)) {
        hll->is_dense = true;
        merge_dense(hll, value.data + HEAD_BYTES);
        return HLL_OK;
    }
    if (value.data[4] != SPARSE) {
        return HLL_NOT_ONE;
    }
    struct slice runs = { value.data + HEAD_BYTES, value.size - HEAD_BYTES };
    return merge_sparse(hll, runs) ? HLL_OK : HLL_CORRUPT;
}

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

static size_t write_dense(const struct hll *hll, char *to)
{
    for (size_t i = 0; i < HLL_REGISTERS; i += sizeof(words), to += 12) {
        words x;
        memcpy(&x, &hll->registers[i], sizeof(x));
        x = (x & 0x003f003f003f003f) | (x & 0x3f003f003f003f00) >> 2;
        x = (x & 0x00000fff00000fff) | (x & 0x0fff00000fff0000) >> 4;
        x = (x & 0xffffff) | (x >> 32) << 24;
        store_u64(to, x[0] | x[1] << 48);
        store_u32(to + 8, (uint32_t)(x[1] >> 16));
    }
    return HLL_BYTES_MAX;
}

/* Passes whole words of zeros. */
static uint32_t zeros_skip(const struct hll *hll, uint32_t at)
{
    while (at + 8 <= HLL_REGISTERS && load_u64((const char *)&hll->registers[at]) == 0) {
        at += 8;
    }
    return at;
}

/* 0: it cannot be, or would be too long. */
static size_t write_sparse(const struct hll *hll, char *to)
{
    char *begin = to;
    for (uint32_t at = 0, next = 0; at < HLL_REGISTERS; at = next) {
        unsigned value = hll->registers[at];
        uint32_t most = value == 0 ? HLL_REGISTERS : SPARSE_REPEAT_MAX;
        next = value == 0 ? zeros_skip(hll, at) : at;
        while (next < HLL_REGISTERS && hll->registers[next] == value && next - at < most) {
            next++;
        }
        uint32_t count = next - at;
        if (value > SPARSE_VALUE_MAX || to - begin > HLL_SPARSE_BYTES_MAX - HEAD_BYTES) {
            return 0;
        }
        if (value > 0) {
            *to++ = (char)(128 | (value - 1) << 2 | (count - 1));
        } else if (count <= SPARSE_SHORT_ZEROS) {
            *to++ = (char)(count - 1);
        } else {
            *to++ = (char)(64 | (count - 1) >> 8);
            *to++ = (char)(count - 1);
        }
    }
    size_t size = HEAD_BYTES + (size_t)(to - begin);
    return size <= HLL_SPARSE_BYTES_MAX ? size : 0;
}

size_t hll_write(const struct hll *hll, char to[HLL_BYTES_MAX])
{
    size_t size = hll->is_dense ? 0 : write_sparse(hll, to + HEAD_BYTES);
    head_write(to, size > 0 ? SPARSE : DENSE);
    return size > 0 ? size : write_dense(hll, to + HEAD_BYTES);
}

/* ── counting ────────────────────────────────────────────────────────────────────────────────── */

/* Ertl, "New cardinality estimation algorithms for HyperLogLog sketches", section 4. */
static double sigma(double x)
{
    if (x == 1.) {
        return INFINITY;
    }
    double before = 0;
    double y = 1;
    double z = x;
    while (z != before) {
        x *= x;
        before = z;
        z += x * y;
        y += y;
    }
    return z;
}

static double tau(double x)
{
    if (x == 0. || x == 1.) {
        return 0.;
    }
    double before = 0;
    double y = 1;
    double z = 1 - x;
    while (z != before) {
        x = sqrt(x);
        before = z;
        y *= 0.5;
        z -= (1 - x) * (1 - x) * y;
    }
    return z / 3;
}

/* Neighbours are often equal, so each place in a word has counters of its own. */
static void registers_tally(const struct hll *hll, uint32_t seen[64])
{
    uint16_t tallies[8][64] = { 0 };
    for (uint32_t i = 0; i < HLL_REGISTERS; i += 8) {
        uint32_t next = hll->is_dense ? i : zeros_skip(hll, i);
        seen[0] += next - i;
        i = next;
#pragma GCC unroll 8
        for (uint32_t r = 0; r < 8 && i < HLL_REGISTERS; r++) {
            tallies[r][hll->registers[i + r] & 63]++;
        }
    }
    for (uint32_t r = 0; r < 8; r++) {
        for (uint32_t number = 0; number < 64; number++) {
            seen[number] += tallies[r][number];
        }
    }
}

uint64_t hll_count(const struct hll *hll)
{
    const double alpha = 0.721347520444481703680; /* 1 / (2 ln 2) */
    const double m = HLL_REGISTERS;
    uint32_t seen[64] = { 0 };
    registers_tally(hll, seen);
    double z = m * tau((m - seen[HASH_BITS + 1]) / m);
    for (int number = HASH_BITS; number >= 1; number--) {
        z = 0.5 * (z + seen[number]);
    }
    z += m * sigma(seen[0] / m);
    return (uint64_t)llround(alpha * m * m / z);
}
