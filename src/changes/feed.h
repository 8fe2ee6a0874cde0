/*
 * feed.h — the reply to CHANGES, which goes on until an error ends it.
 *
 *   +POSITION TIME_MS COUNT BYTES      then COUNT commands; none: a heartbeat
 *
 * Read next: cursor.h, network/protocol/gap.h.
 */
#pragma once

#include "changes/cursor.h"

/* As cursor_open. */
struct gap *feed_open(struct changes *changes, const struct position *from);
