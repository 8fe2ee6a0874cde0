/*
 * topk_dimensions.h — parses the arguments of TOPK.RESERVE.
 */
#pragma once

#include "command/multi_exec_encoding.h"
#include "storage/values/topk.h"

/* The number of words of a TOPK.RESERVE without, and with width, depth and decay. */
enum { TOPK_RESERVE_SHORT = 3, TOPK_RESERVE_LONG = 6 };

/* Makes the header of the sketch that the call asks for, which may be too large.  Returns NULL, or
 * the error message that Redis would give. */
const char *topk_dimensions_read(const struct call *call, struct topk *out);
