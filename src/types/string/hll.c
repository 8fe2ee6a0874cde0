/*
 * hll.c — see hll.h.
 */
#include "types/string/hll.h"

#include "base/endian.h"
#include "base/murmur.h"

#include <math.h>

enum {
    HEAD_BYTES = 16,
    INDEX_BITS = 14, /* of an element's hash: its register */
    HASH_BITS = 64 - INDEX_BITS,
    DENSE = 0,
    SPARSE = 1,
    SPARSE_VALUE_MAX = 32,
    SPARSE_REPEAT_MAX = 4,
    SPARSE_SHORT_ZEROS = 64,
};

/* ── elements ────────────────────────────────────────────────────────────────────────────────── */

bool hll_add(struct hll *hll, struct slice element)
{
    uint64_t bits = murmur_hash(element, /* seed= */ 0xadc83b19);
    unsigned char *reg = &hll->registers[bits % HLL_REGISTERS];
    /* How many bits up to the first that is set; one behind the last always is. */
    uint64_t rest = bits >> INDEX_BITS | UINT64_C(1) << HASH_BITS;
    unsigned char number = (unsigned char)(__builtin_ctzll(rest) + 1);
    if (number <= *reg) {
        return false;
    }
    *reg = number;
    return true;
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

static void raise_to(struct hll *hll, uint32_t at, unsigned value)
{
    if (value > hll->registers[at]) {
        hll->registers[at] = (unsigned char)value;
    }
}

static void merge_dense(struct hll *hll, const char *bytes)
{
    for (uint32_t i = 0; i < HLL_REGISTERS; i += 4, bytes += 3) {
        uint32_t four = (unsigned char)bytes[0] | (uint32_t)(unsigned char)bytes[1] << 8 |
                        (uint32_t)(unsigned char)bytes[2] << 16;
        for (uint32_t r = 0; r < 4; r++) {
            raise_to(hll, i + r, four >> 6 * r & 63);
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
    char form = value.data[4];
    if (form == DENSE && value.size == HLL_BYTES_MAX) {
        hll->is_dense = true;
        merge_dense(hll, value.data + HEAD_BYTES);
        return HLL_OK;
    }
    if (form != SPARSE) {
        return HLL_NOT_ONE;
    }
    struct slice runs = { value.data + HEAD_BYTES, value.size - HEAD_BYTES };
    return merge_sparse(hll, runs) ? HLL_OK : HLL_CORRUPT;
}

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

static size_t write_dense(const struct hll *hll, char *to)
{
    for (uint32_t i = 0; i < HLL_REGISTERS; i += 4, to += 3) {
        const unsigned char *four = &hll->registers[i];
        uint32_t bits =
            four[0] | (uint32_t)four[1] << 6 | (uint32_t)four[2] << 12 | (uint32_t)four[3] << 18;
        to[0] = (char)bits;
        to[1] = (char)(bits >> 8);
        to[2] = (char)(bits >> 16);
    }
    return HLL_BYTES_MAX;
}

/* 0: it cannot be, or would be too long. */
static size_t write_sparse(const struct hll *hll, char *to)
{
    char *begin = to;
    for (uint32_t at = 0, next = 0; at < HLL_REGISTERS; at = next) {
        unsigned value = hll->registers[at];
        uint32_t most = value == 0 ? HLL_REGISTERS : SPARSE_REPEAT_MAX;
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
    memset(to, 0, HEAD_BYTES);
    memcpy(to, "HYLL", 4);
    to[HEAD_BYTES - 1] = (char)128; /* the count is out of date */
    size_t size = hll->is_dense ? 0 : write_sparse(hll, to + HEAD_BYTES);
    to[4] = size > 0 ? SPARSE : DENSE;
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

uint64_t hll_count(const struct hll *hll)
{
    const double alpha = 0.721347520444481703680; /* 1 / (2 ln 2) */
    const double m = HLL_REGISTERS;
    uint32_t seen[64] = { 0 };
    for (uint32_t i = 0; i < HLL_REGISTERS; i++) {
        seen[hll->registers[i] & 63]++;
    }
    double z = m * tau((m - seen[HASH_BITS + 1]) / m);
    for (int number = HASH_BITS; number >= 1; number--) {
        z = 0.5 * (z + seen[number]);
    }
    z += m * sigma(seen[0] / m);
    return (uint64_t)llround(alpha * m * m / z);
}
