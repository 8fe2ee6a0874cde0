/*
 * sort.h — sorting only as much as is wanted.
 *
 * Pure.
 */
#pragma once

#include "base/pace.h"

#include <stddef.h>
#include <stdint.h>

typedef int sort_compare_fn(const void *a, const void *b, void *context);

/* As qsort_r, but only the first `wanted` items come to their places; the others stand behind them
 * in any order.  A few of many take little more than one comparison an item. */
void sort_first(void *items, size_t count, size_t size, size_t wanted, sort_compare_fn *compare,
                void *context);

/* Ascending, in place, and in linear time.  `pace` may be NULL. */
void sort_numbers(uint64_t *numbers, size_t count, struct pace *pace);
