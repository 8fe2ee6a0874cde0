/*
 * distance_test.c — kernels and metrics, against plain loops in long double.
 */
#include "test.h"

#include "base/limits.h"
#include "base/prng.h"
#include "search/vector/distance_metrics.h"

#include <math.h>

enum { DIMENSIONS_MAX = 140 };

static struct space space_of(enum vectors_type type, enum vectors_metric metric,
                             uint32_t dimensions)
{
    return space_make(
        &(struct vectors_options){ .type = type, .metric = metric, .dimensions = dimensions });
}

static double distance(struct space space, const void *a, const void *b)
{
    return space_distance(&space, space_point(&space, a), space_point(&space, b));
}

static long double put_random(struct prng *prng, enum vectors_type type, char *vector, size_t at)
{
    double wide = (double)(int64_t)prng_next(prng) * 0x1p-63;
    float narrow = (float)wide;
    if (type == VECTORS_FLOAT32) {
        memcpy(vector + at * sizeof(narrow), &narrow, sizeof(narrow));
        return narrow;
    }
    memcpy(vector + at * sizeof(wide), &wide, sizeof(wide));
    return wide;
}

/* Returns a checksum of the distances. */
static uint64_t check_size(struct prng *prng, enum vectors_type type, uint32_t dimensions)
{
    size_t size = space_of(type, VECTORS_L2, dimensions).size_bytes;
    char *memory = malloc(1 + 2 * size);
    char *a = memory + 1;
    char *b = a + size;
    long double aa = 0;
    long double ab = 0;
    long double bb = 0;
    for (size_t i = 0; i < dimensions; i++) {
        long double x = put_random(prng, type, a, i);
        long double y = put_random(prng, type, b, i);
        aa += x * x;
        ab += x * y;
        bb += y * y;
    }
    long double expected[] = { aa - 2 * ab + bb, 1 - ab, 1 - ab / sqrtl(aa * bb) };
    uint64_t sum = 0;
    for (enum vectors_metric metric = VECTORS_L2; metric <= VECTORS_COSINE; metric++) {
        double found = distance(space_of(type, metric, dimensions), a, b);
        CHECK(fabsl(found - expected[metric]) < (type == VECTORS_FLOAT32 ? 3e-5 : 1e-13));
        CHECK(found == distance(space_of(type, metric, dimensions), b, a));
        CHECK(metric == VECTORS_IP || distance(space_of(type, metric, dimensions), a, a) == 0);
        uint64_t bits;
        memcpy(&bits, &found, sizeof(bits));
        sum = sum * 31 + bits;
    }
    struct kernel best = kernel_best(type);
    struct kernel baseline = kernel_baseline(type);
    CHECK(best.product(a, b, size) == baseline.product(a, b, size));
    CHECK(best.squared_distance(a, b, size) == baseline.squared_distance(a, b, size));
    free(memory);
    return sum;
}

TEST(every_size_is_right_and_the_same_on_every_processor)
{
    struct prng prng;
    prng_init(&prng, 1);
    uint64_t sum = 0;
    for (uint32_t dimensions = 1; dimensions <= DIMENSIONS_MAX; dimensions++) {
        sum = sum * 31 + check_size(&prng, VECTORS_FLOAT32, dimensions);
        sum = sum * 31 + check_size(&prng, VECTORS_FLOAT64, dimensions);
    }
    CHECK_EQ(sum, UINT64_C(7097669791219212799));
}

static const enum vectors_type small_types[] = { VECTORS_FLOAT16, VECTORS_BFLOAT16, VECTORS_INT8,
                                                 VECTORS_UINT8 };

/* By the definition of the format.  The largest exponent gives the first number beyond it. */
static double half_value(enum vectors_type type, uint32_t half)
{
    int fraction_bits = type == VECTORS_FLOAT16 ? 10 : 7, bias = type == VECTORS_FLOAT16 ? 15 : 127;
    int exponent = (int)(half & 0x7FFF) >> fraction_bits;
    double fraction = ldexp(half % (1U << fraction_bits), -fraction_bits);
    return (half >= 0x8000 ? -1 : 1) *
           (exponent == 0 ? ldexp(fraction, 1 - bias) : ldexp(1 + fraction, exponent - bias));
}

static uint32_t half_of(enum vectors_type type, double number)
{
    uint16_t half = 0;
    CHECK(element_write(type, number, &half));
    return half;
}

TEST(every_float_of_16_bits_is_read_and_is_the_nearest_to_its_neighbourhood)
{
    for (enum vectors_type type = VECTORS_FLOAT16; type <= VECTORS_BFLOAT16; type++) {
        uint32_t infinity = type == VECTORS_FLOAT16 ? 0x7C00 : 0x7F80;
        for (uint32_t bits = 0; bits <= UINT16_MAX; bits++) {
            uint16_t half = (uint16_t)bits;
            bool is_finite = (bits & 0x7FFF) < infinity;
            CHECK_EQ(elements_are_finite(type, slice_make(&half, sizeof(half))), is_finite);
            if (is_finite) {
                double value = half_value(type, bits), beyond = half_value(type, bits + 1);
                double middle = (value + beyond) / 2;
                CHECK(element_read(type, &half, 0) == value);
                CHECK_EQ(half_of(type, value), bits);
                CHECK_EQ(half_of(type, nextafter(middle, value)), bits);
                CHECK_EQ(half_of(type, middle), bits + bits % 2);
                CHECK_EQ(half_of(type, nextafter(middle, beyond)), bits + 1);
            }
        }
        CHECK_EQ(half_of(type, 1e300), infinity);
        CHECK_EQ(half_of(type, -INFINITY), 0x8000 + infinity);
    }
}

TEST(a_byte_holds_only_its_integers)
{
    uint8_t byte = 0;
    for (int halves = -600; halves <= 600; halves++) {
        double number = halves / 2.0;
        for (enum vectors_type type = VECTORS_INT8; type <= VECTORS_UINT8; type++) {
            bool fits = halves % 2 == 0 && (type == VECTORS_INT8 ? number >= -128 && number <= 127
                                                                 : number >= 0 && number <= 255);
            CHECK_EQ(element_write(type, number, &byte), fits);
            CHECK(!fits || element_read(type, &byte, 0) == number);
        }
    }
}

/* Halves have the distances of the same floats, and bytes those of the same doubles. */
static void check_small(struct prng *prng, enum vectors_type type, uint32_t dimensions)
{
    enum vectors_type wide = element_bytes(type) == 2 ? VECTORS_FLOAT32 : VECTORS_FLOAT64;
    size_t size = dimensions * element_bytes(type), wide_size = dimensions * element_bytes(wide);
    char *memory = malloc(1 + 2 * size), *a = memory + 1, *widened = malloc(2 * wide_size);
    for (size_t i = 0; i < 2 * (size_t)dimensions; i++) {
        /* Up to 2: some are subnormal, and no sum overflows. */
        uint16_t bits = (uint16_t)prng_next(prng) & 0xBFFF;
        memcpy(a + i * element_bytes(type), &bits, element_bytes(type));
        CHECK(element_write(wide, element_read(type, a, i), widened + i * element_bytes(wide)));
    }
    for (enum vectors_metric metric = VECTORS_L2; metric <= VECTORS_COSINE; metric++) {
        CHECK(distance(space_of(type, metric, dimensions), a, a + size) ==
              distance(space_of(wide, metric, dimensions), widened, widened + wide_size));
    }
    struct kernel best = kernel_best(type), baseline = kernel_baseline(type);
    CHECK(best.product(a, a + size, size) == baseline.product(a, a + size, size));
    CHECK(best.squared_distance(a, a + size, size) == baseline.squared_distance(a, a + size, size));
    free(widened);
    free(memory);
}

TEST(small_vectors_have_the_distances_of_wide_ones)
{
    struct prng prng;
    prng_init(&prng, 2);
    for (uint32_t dimensions = 1; dimensions <= 2 * DIMENSIONS_MAX; dimensions++) {
        for (size_t i = 0; i < ARRAY_COUNT(small_types); i++) {
            check_small(&prng, small_types[i], dimensions);
        }
    }
}

TEST(the_longest_vectors_of_bytes_do_not_overflow)
{
    static char low[SEARCH_DIMENSIONS_MAX], high[SEARCH_DIMENSIONS_MAX];
    double most = 255.0 * 255 * (double)SEARCH_DIMENSIONS_MAX;
    memset(high, 0xFF, sizeof(high));
    CHECK(distance(space_of(VECTORS_UINT8, VECTORS_IP, sizeof(low)), high, high) == 1 - most);
    memset(low, 0x80, sizeof(low));
    memset(high, 0x7F, sizeof(high));
    CHECK(distance(space_of(VECTORS_INT8, VECTORS_L2, sizeof(low)), low, high) == most);
}

TEST(extreme_numbers_have_distances)
{
    const float zero[] = { 0, 0 };
    const float tiny[] = { 3e-35F, 4e-35F };
    const float huge[] = { 4e35F, 3e35F };
    const float across[] = { 3e35F, -4e35F };
    struct space cosine = space_of(VECTORS_FLOAT32, VECTORS_COSINE, 2);
    CHECK(distance(cosine, zero, zero) == 1 && distance(cosine, huge, zero) == 1);
    CHECK(fabs(distance(cosine, tiny, huge) - 0.04) < 1e-6);
    CHECK(fabs(distance(cosine, across, huge) - 1) < 1e-6);
    CHECK(distance(space_of(VECTORS_FLOAT32, VECTORS_L2, 2), huge, across) == INFINITY);
    CHECK(distance(space_of(VECTORS_FLOAT32, VECTORS_IP, 2), huge, across) == INFINITY);
}

TEST(a_vector_has_its_size_and_finite_numbers)
{
    float vector[39] = { 3e38F };
    struct space space = space_of(VECTORS_FLOAT32, VECTORS_IP, ARRAY_COUNT(vector));
    CHECK(space_contains(&space, slice_make(vector, sizeof(vector))));
    CHECK(!space_contains(&space, slice_make(vector, sizeof(vector) - 1)));
    for (size_t i = 0; i < ARRAY_COUNT(vector); i++) {
        vector[i] = i % 2 == 0 ? NAN : -INFINITY;
        CHECK(!space_contains(&space, slice_make(vector, sizeof(vector))));
        vector[i] = 1;
    }
}

TEST_MAIN
