/*
 * geo.h — geometry for the GEO commands: locations as sorted set scores and as geohashes,
 * distances, and search areas.
 *
 * A score encodes a location in 52 bits: 26 of longitude and 26 of latitude, interleaved, so that
 * nearby locations mostly have nearby scores.  A square of the map is a range of scores, and a
 * search scans the few squares that its shape touches.
 *
 * Everything is computed with additions, multiplications, divisions and square roots, which give
 * the same results on every machine, unlike libm's trigonometry.  That matters because
 * GEOSEARCHSTORE stores the results.
 *
 * The module is pure: it uses no clock, I/O or randomness.
 */
#pragma once

#include <stdint.h>

/* The limits of coordinates, in degrees.  The limit of latitudes is that of the Web Mercator
 * projection. */
#define GEO_LONGITUDE_MAX 180.0
#define GEO_LATITUDE_MAX 85.05112878

struct geo_point {
    double longitude, latitude;
};

/* Returns the 52-bit sorted set score of a point.  Its longitude and latitude must be within their
 * limits. */
uint64_t geo_score(struct geo_point point);
/* Returns the centre of the map square that a score encodes.  Any score is accepted. */
struct geo_point geo_point_of(double score);

enum { GEO_HASH_BYTES = 11 };
/* Writes the point's standard geohash string, without a terminating NUL. */
void geo_hash(struct geo_point point, char out[GEO_HASH_BYTES]);

/* Returns the great-circle distance between two points, in metres. */
double geo_distance(struct geo_point a, struct geo_point b);

/* A search area: a circle or an axis-aligned box around a point, with sizes in metres, or a polygon
 * whose edges are straight in longitude and latitude. */
struct geo_shape {
    struct geo_point centre;
    bool is_box;
    double radius;
    double width, height;
    /* The polygon's vertices, which the caller owns, or NULL if the shape is not a polygon. */
    struct geo_point *vertices;
    uint32_t vertex_count;
};
/* Sets a polygon's centre to the centroid of its vertices on the sphere. */
void geo_polygon_centre(struct geo_shape *shape);
/* Returns whether the shape contains the point.  If so, *out_distance is the point's distance from
 * the shape's centre. */
[[nodiscard]] bool geo_shape_contains(const struct geo_shape *shape, struct geo_point point,
                                      double *out_distance);

/* The map squares that together cover a search area.  Each square is a range of scores [min,
 * max). */
enum { GEO_SQUARES_MAX = 16 };
struct geo_squares {
    uint32_t count;
    struct geo_square {
        uint64_t min, max;
    } squares[GEO_SQUARES_MAX];
    /* The centre and the half-size, in degrees, of the shape's bounding box. */
    struct geo_point middle, reach;
};
void geo_shape_squares(const struct geo_shape *shape, struct geo_squares *out);
/* Returns whether the point is in the shape's bounding box.  This cheap test, without trigonometry,
 * rejects most points that are in the squares but outside the shape. */
bool geo_is_near(const struct geo_squares *squares, struct geo_point point);
