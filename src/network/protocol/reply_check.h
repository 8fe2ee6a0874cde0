/*
 * reply_check.h — is this a reply that reply_replay can take?
 *
 * reply_replay trusts its input: it is this program's own encoding.  Bytes that come from another
 * node are measured first.
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"

#include <stdint.h>

/* The size of the one value (with all that is in it) at the front of these bytes, or 0 when they do
 * not begin with one.  What it measures, reply_replay takes, even as an element of an array. */
MUST_USE size_t reply_value_size(struct slice resp);
/* The same, and it may have up to REPLY_GAPS_MAX marks of gaps, which are counted. */
MUST_USE size_t reply_value_size_gaps(struct slice resp, uint32_t *out_gaps);

/* Whether an encoded reply begins with this text, such as "-NOQUORUM". */
static inline bool reply_begins(struct slice resp, const char *text)
{
    return resp.size > strlen(text) && memcmp(resp.data, text, strlen(text)) == 0;
}
