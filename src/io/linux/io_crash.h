/*
 * io_crash.h — a fatal signal or a failed assertion, in any thread, leaves one line in the log.
 *
 * The event `crashed` has the reason, the build and the stack.  Then the process ends as it would
 * have, so the exit status and the core file stay true.
 */
#pragma once

struct log;

/* Call it on the main thread.  All arguments are borrowed.  After a signal, `last_act` runs on the
 * thread that has crashed, when the line is written. */
void io_crash_catch(struct log *log, const char *revision, void (*last_act)(void));
/* Call it before the log is closed. */
void io_crash_forget_log(void);
