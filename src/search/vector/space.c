/*
 * space.c — see space.h.
 */
#include "search/vector/space.h"

#include <math.h>

struct space space_make(const struct vectors_options *options)
{
    struct kernel kernel = kernel_best(options->type);
    size_t number_bytes = options->type == VECTORS_FLOAT32 ? sizeof(float) : sizeof(double);
    size_t size_bytes = options->dimensions * number_bytes;
    return (struct space){
        .type = options->type,
        .metric = options->metric,
        .dimensions = options->dimensions,
        .size_bytes = size_bytes,
        .work_bytes = 8 + size_bytes / 64,
        .kernel = options->metric == VECTORS_L2 ? kernel.squared_distance : kernel.product,
    };
}

static inline double number_at(const struct space *space, const char *numbers, size_t at)
{
    if (space->type == VECTORS_FLOAT32) {
        float number;
        memcpy(&number, numbers + at * sizeof(number), sizeof(number));
        return number;
    }
    double number;
    memcpy(&number, numbers + at * sizeof(number), sizeof(number));
    return number;
}

bool space_contains(const struct space *space, struct slice vector)
{
    /* x - x is 0 only for a finite x. */
    kernel_function *distance = kernel_best(space->type).squared_distance;
    return vector.size == space->size_bytes && distance(vector.data, vector.data, vector.size) == 0;
}

struct space_point space_point(const struct space *space, const void *numbers)
{
    struct space_point point = { .numbers = numbers, .scale = 1 };
    if (space->metric == VECTORS_COSINE) {
        double square = space->kernel(numbers, numbers, space->size_bytes);
        point.scale = square > 1e-30 && square < 1e30 ? 1 / sqrt(square) : 0;
    }
    return point;
}

static double largest_magnitude(const struct space *space, const void *numbers)
{
    double largest = 0;
    for (size_t i = 0; i < space->dimensions; i++) {
        double magnitude = fabs(number_at(space, numbers, i));
        largest = magnitude > largest ? magnitude : largest;
    }
    return largest;
}

COLD static double rescaled_cosine(const struct space *space, const void *a, const void *b)
{
    double a_unit = largest_magnitude(space, a);
    double b_unit = a_unit == 0 ? 0 : largest_magnitude(space, b);
    if (b_unit == 0) {
        return 0;
    }
    double product = 0;
    double a_square = 0;
    double b_square = 0;
    for (size_t i = 0; i < space->dimensions; i++) {
        double x = number_at(space, a, i) / a_unit;
        double y = number_at(space, b, i) / b_unit;
        product += x * y;
        a_square += x * x;
        b_square += y * y;
    }
    return product / sqrt(a_square * b_square);
}

double space_distance(const struct space *space, struct space_point a, struct space_point b)
{
    double sum = space->kernel(a.numbers, b.numbers, space->size_bytes);
    if (space->metric == VECTORS_L2) {
        return sum;
    }
    if (space->metric == VECTORS_COSINE) {
        double scale = a.scale * b.scale;
        sum = LIKELY(scale != 0) ? sum * scale : rescaled_cosine(space, a.numbers, b.numbers);
        /* In spite of rounding, a vector is at distance 0 from itself. */
        sum = sum > 1 - 0x1p-50 ? 1 : sum < -1 ? -1 : sum;
    } else if (UNLIKELY(isnan(sum))) {
        return INFINITY; /* the product overflowed in both directions */
    }
    return space->type == VECTORS_FLOAT32 ? 1 - (float)sum : 1 - sum;
}
