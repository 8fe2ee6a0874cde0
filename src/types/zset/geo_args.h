/*
 * geo_args.h — what the commands about places have in common: arguments and answers.
 */
#pragma once

#include "base/geo.h"
#include "command/args.h"

/* A longitude at argv[at] and a latitude behind it; false when the error has been written. */
MUST_USE bool geo_args_point(struct command_ctx *ctx, uint32_t at, struct geo_point *out);
/* M, KM, FT or MI; likewise. */
MUST_USE bool geo_args_unit(struct command_ctx *ctx, uint32_t at, double *out_metres);

void geo_reply_point(struct reply *reply, struct geo_point point);
void geo_reply_distance(struct reply *reply, double distance); /* in its unit */
