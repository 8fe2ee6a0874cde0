/*
 * version.h — what this build is.
 */
#pragma once

#define MINIDB_VERSION "0.9.0"
/* What libraries are told by default.  They switch on commands by it without asking: below 7.4
 * Redis OM drops the expiries of fields, and from 8.4 on RedisVL sends FT.HYBRID. */
#define REDIS_COMPAT_VERSION "8.2.0"

#ifndef MINIDB_REVISION
#define MINIDB_REVISION "unknown"
#endif
