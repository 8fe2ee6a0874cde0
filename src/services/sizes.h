/*
 * sizes.h — which requests may be larger than an entry of the log.
 *
 * A write is logged as it is, and an entry takes 8 MiB.  An *oversized* one runs over an overlay
 * instead, and its effects go in pieces (partition/pieces.h).  Only data may be longer than
 * VALUE_BYTES_MAX: a string, and from cluster version 0.4 on an element or a message.
 */
#pragma once

#include "command/command.h"

/* A request of no more bytes, however it is encoded, needs neither of these. */
enum { SIZES_PLAIN_BYTES = VALUE_BYTES_MAX / 2 };

/* Why it is refused; NULL: it is not. */
const char *sizes_trouble(const struct command *command, uint32_t argc, const struct slice *argv,
                          uint8_t cluster_version);
/* Of one that is not refused. */
bool sizes_need_overlay(const struct command *command, uint32_t argc, const struct slice *argv,
                        uint8_t cluster_version);

extern const char sizes_too_large[];
