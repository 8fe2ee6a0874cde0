/*
 * preparser.h — parses the long arguments of a queued request in slices (db/preparsed.h).
 *
 * The parsing runs on a fiber, so it is ordinary code that reports to a pace (base/pace.h).
 */
#pragma once

#include "request/request.h"

struct preparser;

/* A longer request is not logged as it is, or every replica would parse it at once. */
enum { PREPARSER_BYTES_MIN = 512 << 10 };

/* NULL: there is nothing to parse.  The request has to outlive it. */
struct preparser *preparser_new(const struct request *request);
/* About a millisecond.  True: that was the last step. */
bool preparser_step(struct preparser *preparser, const struct keyspace *keyspace);
/* These two allow NULL, and the second one any time. */
const struct preparsed *preparser_results(const struct preparser *preparser);
void preparser_free(struct preparser *preparser);
