/*
 * geo.h — places on earth: as scores of a sorted set, as geohashes, and how far apart they are.
 *
 * A score is the place in 52 bits: 26 of longitude and 26 of latitude, in turns, so that what lies
 * close together mostly has scores close together.  A square of the map is a range of scores, and
 * a search looks into the few squares that its shape touches.
 *
 * Everything is computed with additions, multiplications, divisions and roots, which are the same
 * on every machine: GEOSEARCHSTORE stores what comes out.  libm's sines are not.
 *
 * Pure.
 */
#pragma once

#include "base/compiler.h"

#include <stdbool.h>
#include <stdint.h>

/* Degrees.  Latitudes end where Web Mercator's map does. */
#define GEO_LONGITUDE_MAX 180.0
#define GEO_LATITUDE_MAX 85.05112878

struct geo_point {
    double longitude, latitude;
};

/* Both within their bounds. */
uint64_t geo_score(struct geo_point point);
/* The middle of the square that a score stands for; of any score. */
struct geo_point geo_point_of(double score);

enum { GEO_HASH_BYTES = 11 };
/* The usual geohash (no NUL). */
void geo_hash(struct geo_point point, char out[GEO_HASH_BYTES]);

/* In metres, on a sphere. */
double geo_distance(struct geo_point a, struct geo_point b);

/* A circle, or a box along the lines of the map, around a point; in metres.  Or a polygon, whose
 * edges are straight in degrees of longitude and latitude. */
struct geo_shape {
    struct geo_point centre;
    bool is_box;
    double radius;
    double width, height;
    struct geo_point *vertices; /* not owned; NULL: it is no polygon */
    uint32_t vertex_count;
};
/* Puts the centre of a polygon where its vertices balance on the sphere. */
void geo_polygon_centre(struct geo_shape *shape);
/* *out_distance: from the centre. */
MUST_USE bool geo_shape_holds(const struct geo_shape *shape, struct geo_point point,
                              double *out_distance);

/* Ranges of scores, min included and max not, that hold every point of the shape. */
enum { GEO_SQUARES_MAX = 16 };
struct geo_squares {
    uint32_t count;
    struct geo_square {
        uint64_t min, max;
    } squares[GEO_SQUARES_MAX];
    struct geo_point middle, reach; /* of a box of degrees around the shape */
};
void geo_shape_squares(const struct geo_shape *shape, struct geo_squares *out);
/* False for most points of the squares that the shape does not hold, and takes no sines. */
bool geo_is_near(const struct geo_squares *squares, struct geo_point point);
