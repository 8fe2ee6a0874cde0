/*
 * logarithm.h — a logarithm in integer arithmetic.  Unlike the C library's, it gives the same bits
 * on every machine, so logged commands may depend on it.
 */
#pragma once

/* Returns -ln(fraction), for a fraction from DBL_MIN to 1.  It takes 64 multiplications. */
double minus_ln(double fraction);
