/*
 * tdigest_type.c — PLACEHOLDER.
 */
#include "command/type_ops.h"

const struct type_ops tdigest_type_ops = { 0 };
