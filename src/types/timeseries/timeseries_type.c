/*
 * timeseries_type.c — PLACEHOLDER.
 */
#include "command/type_ops.h"

const struct type_ops timeseries_type_ops = { 0 };
