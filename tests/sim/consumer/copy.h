/*
 * copy.h — a consumer's databases and libraries.  Its clock stands in 1970, so nothing expires.
 */
#pragma once

#include "workload/value.h"

struct copy;

struct copy *copy_new(void);
void copy_free(struct copy *copy); /* NULL is allowed */
/* Adds the pieces of one partition, as READOUT gave them.  False: they are damaged. */
bool copy_load(struct copy *copy, struct slice pieces);
/* Runs the commands of a commit.  False: `why` has the one that failed. */
bool copy_apply(struct copy *copy, struct slice commands, struct buffer *why);
/* The value of a key; 0 if there is none. */
int64_t copy_number(struct copy *copy, uint32_t database, const char *key);
/* False: `why` has a key that differs.  The times of a stream's consumers do not count. */
bool copy_equals(struct copy *copy, struct copy *base, struct buffer *why);
