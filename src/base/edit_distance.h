/*
 * edit_distance.h — how far a word that a person has typed is from a known one.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

enum { EDIT_DISTANCE_BYTES_MAX = 64 };

/* Returns Levenshtein's distance, ignoring case.  `b` has at most EDIT_DISTANCE_BYTES_MAX bytes. */
uint32_t edit_distance(struct slice a, struct slice b);
