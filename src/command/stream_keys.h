/*
 * stream_keys.h — the keys of XREAD and XREADGROUP: they stand behind STREAMS, and as many ids
 * behind them.
 *
 * For command.c.
 */
#pragma once

#include "command/command.h"

/* Where the keys begin, and how many they are; false: there are none. */
MUST_USE bool stream_keys_find(uint32_t argc, const struct slice *argv, uint32_t *out_first,
                               uint32_t *out_count);
/* command_key_run for them.  What is wrong with a request the command says itself, and has to get
 * there: then its last word is a key all the same. */
bool stream_key_run(uint32_t argc, const struct slice *argv, struct key_walk *walk);
