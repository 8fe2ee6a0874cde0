/*
 * distance_test.c — kernels and metrics, against plain loops in long double.
 */
#include "test.h"

#include "base/prng.h"
#include "search/vector/space.h"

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
