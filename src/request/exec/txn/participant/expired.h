/*
 * expired.h — a removal across groups holds, whatever the leaders' clocks say.
 *
 * A request runs by the latest time of its leaders (clock.c).  What has expired by then is missing
 * for its commands, so they remove nothing, and a leader with a slower clock would go on serving
 * it.  So what a command would have removed is removed behind it, as expired.  The reply stays.
 *
 * A key goes whole, also if only a part was to go: any other write would replace it, too.  A pop,
 * or a command whose condition needs the key, says that it has done nothing, and that stands.
 */
#pragma once

#include <stdbool.h>

struct command_ctx;

/* Behind a prepared command that has run in effects mode by the request's time. */
void expired_remove(struct command_ctx *ctx, bool has_failed);
