/*
 * process_pause.h — detects that this process was paused, and then checks for closed connections
 * before it reads more requests.  The identifiers call such a pause a `standstill`.
 *
 * Clients may have given up during the pause, and continued at another node.  The requests that
 * they left here arrive before their closes, and would undo their later writes.  So those requests
 * are dropped (conn_drops).  A close that arrives after the node has woken is too late for that.
 * Only cluster members do this.
 *
 * The node also logs the pause, and keeps it out of its disk timings (meter.held_ns).
 *
 * A long command is not a pause: the keepalive thread runs meanwhile, and reports that the process
 * is alive.
 */
#pragma once

#include <stdint.h>

struct dispatch;

struct standstill {
    /* A clock reading later than this time means that the process was paused.  It is 0 before the
     * first reading. */
    uint64_t after_ns;
};

/* Checks a fresh clock reading for a process pause.  It only marks connections, so it may be called
 * while a connection's input is being read. */
void standstill_look(struct dispatch *dispatch, uint64_t now_ns);
/* Records that the process is alive inside a long command at this time.  A process pause before or
 * after that time is still detected. */
void standstill_note_running(struct standstill *standstill, uint64_t now_ns);
/* Announces that the event loop will sleep until `until_ns` at most, so that the sleep is not taken
 * for a process pause. */
void standstill_allow(struct standstill *standstill, uint64_t until_ns);
