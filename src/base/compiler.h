/*
 * compiler.h — short names for the extensions of GCC and clang that many files use.
 */
#pragma once

#define PRINTF(format_at, first_at) __attribute__((format(printf, format_at, first_at)))
#define COLD __attribute__((cold, noinline))
#define ALWAYS_INLINE inline __attribute__((always_inline)) /* a call costs 20 instructions */
#define LIKELY(condition) __builtin_expect(!!(condition), 1)
#define UNLIKELY(condition) __builtin_expect(!!(condition), 0)
#define ARRAY_COUNT(array) (sizeof(array) / sizeof((array)[0]))
/* The member that says how many elements a flexible array has room for.  _FORTIFY_SOURCE and UBSan
 * check accesses against it, so it has to be set before the first one. */
#define COUNTED_BY(member) __attribute__((counted_by(member)))
#define CLEANUP(function) __attribute__((cleanup(function)))
