/*
 * xread_key_positions.h — finds the keys of XREAD and XREADGROUP, which follow STREAMS and are
 * followed by the same number of ids.
 *
 * Used by command.c.
 */
#pragma once

#include "command/command.h"

/* Finds the index of the first key of an XREAD or XREADGROUP, and the number of keys.  Returns
 * false if there are no keys. */
[[nodiscard]] bool stream_keys_find(uint32_t argc, const struct slice *argv, uint32_t *out_first,
                                    uint32_t *out_count);
/* Implements command_key_run for XREAD and XREADGROUP.  A malformed request still has to reach the
 * command, which reports the error, so its last argument is then treated as a key. */
bool stream_key_run(uint32_t argc, const struct slice *argv, struct key_walk *walk);
