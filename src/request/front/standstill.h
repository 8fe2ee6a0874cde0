/*
 * standstill.h — a member whose process has stood still looks for closes before it reads on.
 *
 * Its clients may have given up meanwhile, and gone on at another node.  The requests that they
 * left here come before their closes, and would undo their later writes.  So those are dropped
 * (conn_drops).  A close that arrives after the node has woken comes too late for that.
 *
 * The node also logs the standstill, and keeps it out of the times of its disk (meter.held_ns).
 *
 * A long command is no standstill: the keepalive thread runs meanwhile, and says so.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct dispatch;

struct standstill {
    /* A later reading of the clock shows a standstill.  It is 0 before the first reading. */
    uint64_t after_ns;
};

/* Takes a fresh reading of the clock.  It only marks connections, so a pass may be open. */
void standstill_look(struct dispatch *dispatch, uint64_t now_ns);
/* A long command runs at this time.  That does not excuse a standstill before or after it. */
void standstill_note_running(struct standstill *standstill, uint64_t now_ns);
/* The loop is going to sleep, until this time at the latest. */
void standstill_allow(struct standstill *standstill, uint64_t until_ns);
