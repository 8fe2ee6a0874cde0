/*
 * geo_test.c — scores and distances against known places, against libm, and against themselves on
 * every machine; squares against all points.
 */
#include "test.h"

#include "base/compiler.h"
#include "base/geo.h"
#include "base/prng.h"

#include <math.h>

static const struct geo_point palermo = { 13.361389, 38.115556 };
static const struct geo_point catania = { 15.087269, 37.502669 };

/* In [low, high). */
static double between(struct prng *prng, double low, double high)
{
    return low + (double)(prng_next(prng) >> 11) * 0x1p-53 * (high - low);
}

static struct geo_point anywhere(struct prng *prng)
{
    return (struct geo_point){ between(prng, -180, 180), between(prng, -85.05, 85.05) };
}

TEST(scores_and_geohashes_are_those_of_redis)
{
    CHECK_EQ(geo_score(palermo), 3479099956230698);
    CHECK_EQ(geo_score(catania), 3479447370796909);
    CHECK_EQ(geo_score((struct geo_point){ 180, 0 }), 10133099161583616);
    CHECK_EQ(geo_score((struct geo_point){ -180, 0 }), 1125899906842624);
    CHECK_EQ(geo_score((struct geo_point){ 0, GEO_LATITUDE_MAX }), 6755399441055744);
    char text[GEO_HASH_BYTES];
    geo_hash(geo_point_of(3479099956230698), text);
    CHECK(memcmp(text, "sqc8b49rny0", sizeof(text)) == 0);
}

TEST(a_score_stands_for_its_own_square)
{
    struct prng prng;
    prng_init(&prng, 1);
    for (int i = 0; i < 100000; i++) {
        struct geo_point point = anywhere(&prng);
        struct geo_point middle = geo_point_of((double)geo_score(point));
        CHECK(fabs(middle.longitude - point.longitude) < 180 * 0x1p-26);
        CHECK(fabs(middle.latitude - point.latitude) < 90 * 0x1p-26);
        CHECK_EQ(geo_score(middle), geo_score(point));
    }
}

TEST(scores_that_are_no_places_are_somewhere)
{
    static const double scores[] = { 1e300, -1e300, -5, 0x1p63, 0x1p64, 1.5, INFINITY, -INFINITY };
    for (size_t i = 0; i < ARRAY_COUNT(scores); i++) {
        struct geo_point point = geo_point_of(scores[i]);
        CHECK(fabs(point.longitude) <= GEO_LONGITUDE_MAX);
        CHECK(fabs(point.latitude) <= GEO_LATITUDE_MAX);
    }
}

static double distance_by_libm(struct geo_point a, struct geo_point b)
{
    const double to_radians = 3.14159265358979323846 / 180;
    double u = sin((b.latitude - a.latitude) * to_radians / 2);
    double v = sin((b.longitude - a.longitude) * to_radians / 2);
    double chord = u * u + cos(a.latitude * to_radians) * cos(b.latitude * to_radians) * v * v;
    return 2 * 6372797.560856 * asin(sqrt(chord));
}

TEST(distances_are_right)
{
    struct prng prng;
    prng_init(&prng, 2);
    CHECK(fabs(geo_distance(palermo, catania) - 166274.15) < 0.5);
    for (int i = 0; i < 100000; i++) {
        struct geo_point a = anywhere(&prng);
        struct geo_point b = anywhere(&prng);
        CHECK(fabs(geo_distance(a, b) - distance_by_libm(a, b)) < 1e-6 * (1 + geo_distance(a, b)));
    }
}

/* STOREDIST stores them: one bit more or less, and replicas would differ. */
TEST(distances_are_the_same_on_every_machine)
{
    struct prng prng;
    uint64_t sum = 0;
    prng_init(&prng, 3);
    for (int i = 0; i < 100000; i++) {
        uint64_t bits = 0;
        struct geo_point from = anywhere(&prng);
        double distance = geo_distance(from, anywhere(&prng));
        memcpy(&bits, &distance, sizeof(bits));
        sum = sum * 31 + bits;
    }
    CHECK_EQ(sum, UINT64_C(5744287180774821943));
}

static uint32_t squares_with(const struct geo_squares *squares, double score)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < squares->count; i++) {
        const struct geo_square *square = &squares->squares[i];
        count += score >= (double)square->min && score < (double)square->max;
    }
    return count;
}

/* Every point of a shape lies in exactly one of its squares, also at the poles and where the map
 * ends. */
TEST(squares_hold_the_shape)
{
    enum { POINTS = 1000, SHAPES = 3000 };
    static double scores[POINTS];
    struct prng prng;
    prng_init(&prng, 4);
    for (int i = 0; i < POINTS; i++) {
        struct geo_point point = anywhere(&prng);
        point.longitude = i % 50 == 0 ? (i % 100 == 0 ? 180 : -180) : point.longitude;
        point.latitude = i % 70 == 0 ? GEO_LATITUDE_MAX : point.latitude;
        scores[i] = (double)geo_score(point);
    }
    for (int i = 0; i < SHAPES; i++) {
        struct geo_shape shape = { .centre = anywhere(&prng), .is_box = i % 2 == 0 };
        shape.centre.longitude = i % 20 == 0 ? 180 : shape.centre.longitude;
        shape.radius = pow(10, between(&prng, 0, 7.6));
        shape.width = pow(10, between(&prng, 0, 7.9));
        shape.height = pow(10, between(&prng, 0, 7.9));
        struct geo_squares squares;
        geo_shape_squares(&shape, &squares);
        for (int k = 0; k < POINTS; k++) {
            double distance = 0;
            if (geo_shape_contains(&shape, geo_point_of(scores[k]), &distance)) {
                CHECK_EQ(squares_with(&squares, scores[k]), 1);
                CHECK(geo_is_near(&squares, geo_point_of(scores[k])));
            }
        }
    }
}

/* Each shape is the smallest around its centre that holds the point. */
TEST(points_on_the_edge_are_near)
{
    struct prng prng;
    uint32_t far = 0;
    prng_init(&prng, 5);
    for (int i = 0; i < 200000; i++) {
        struct geo_point centre = anywhere(&prng);
        struct geo_point point = anywhere(&prng);
        double share = i % 3 == 0 ? 1 : pow(10, between(&prng, -9, 0));
        centre.latitude = i % 5 == 0 ? 0 : centre.latitude;
        double east = i % 7 == 0 ? 0 : i % 11 == 0 ? 180 : share * point.longitude;
        double north = i % 4 < 2 ? 0 : share * (point.latitude - centre.latitude);
        point =
            (struct geo_point){ remainder(centre.longitude + east, 360), centre.latitude + north };
        struct geo_point corners[] = { centre, point, anywhere(&prng) };
        struct geo_shape shape = {
            .centre = centre,
            .is_box = i % 2 == 0,
            .radius = geo_distance(centre, point),
            .width =
                2 * geo_distance(point, (struct geo_point){ centre.longitude, point.latitude }),
            .height =
                2 * geo_distance(point, (struct geo_point){ point.longitude, centre.latitude }),
        };
        struct geo_squares squares;
        double distance = 0;
        CHECK(geo_shape_contains(&shape, point, &distance));
        geo_shape_squares(&shape, &squares);
        CHECK(geo_is_near(&squares, point));
        far += !geo_is_near(&squares, corners[2]);
        shape = (struct geo_shape){ .vertices = corners, .vertex_count = 3 };
        geo_shape_squares(&shape, &squares);
        CHECK(geo_is_near(&squares, point));
    }
    CHECK(far > 100000);
}

TEST_MAIN
