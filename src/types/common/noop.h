/*
 * noop.h — the functions that say when a write changes nothing (struct command.is_noop).
 */
#pragma once

#include "command/command.h"

/* None of its keys exists: a pop, DEL. */
command_noop_fn noop_without_keys;
/* Its first key does not exist: a move. */
command_noop_fn noop_without_source;

/* These stand beside their commands. */
command_noop_fn set_is_noop, setnx_is_noop, hsetnx_is_noop, xreadgroup_is_noop, redeliver_is_noop;
