/*
 * geo_args.h — argument parsing and reply helpers that the geospatial commands share.
 */
#pragma once

#include "base/geo.h"
#include "command/args.h"

/* Parses the longitude at argv[at] and the latitude after it.  Returns false after replying with an
 * error. */
[[nodiscard]] bool geo_args_point(struct command_ctx *ctx, uint32_t at, struct geo_point *out);
/* Parses the unit M, KM, FT or MI, and gives its length in metres.  Returns false after replying
 * with an error. */
[[nodiscard]] bool geo_args_unit(struct command_ctx *ctx, uint32_t at, double *out_metres);

void geo_reply_point(struct reply *reply, struct geo_point point);
/* Replies with a distance to four decimal places.  The caller has already converted it to the
 * request's unit. */
void geo_reply_distance(struct reply *reply, double distance);
