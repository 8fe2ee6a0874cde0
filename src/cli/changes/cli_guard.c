/*
 * cli_guard.c — see cli_guard.h.
 */
#include "cli/changes/cli_guard.h"

#include "cli/migrate/cli_move.h"

bool cli_guard_admits(struct position held, struct position offered, uint32_t allowed,
                      const char *purpose, struct buffer *error)
{
    uint32_t before = position_source(held);
    uint32_t now = position_source(offered);
    return before == 0 || now == before || now == allowed ||
           cli_fail(error,
                    "the source is now %08x, not %08x: it has lost its data directory, or is "
                    "another cluster (or a standalone 0.4.0 was restarted or upgraded). This copy "
                    "is kept, and may be the last. If the new source has the right data, add "
                    "--new-source %08x to %s",
                    now, before, now, purpose);
}
