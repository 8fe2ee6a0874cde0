/*
 * script_sha.h — the name of a script, or of a library's code.
 */
#pragma once

#include "base/slice.h"

enum { SCRIPT_SHA_DIGITS = 40 };

/* The SHA-1 of a body in lower case, without a zero at the end. */
void script_sha(struct slice body, char out[SCRIPT_SHA_DIGITS]);
