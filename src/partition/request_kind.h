/*
 * request_kind.h — the kinds of request that a leader tells apart: reads, writes, and the steps of
 * a transaction.
 *
 * A request begins as a READ, a WRITE or one of the steps.  Only a read ever changes its kind.  The
 * client's node changes it while it forwards the read (request_become):
 *
 *   READ ──> LOGGED_READ    a write of its key follows, and the read has not been sent yet
 *   READ ──> SHADOW         a write follows after the read was sent, so a copy of it is logged
 *   READ ──> LISTING_READ   the read is sent again after such a write, and may use undeclared keys
 *
 * A LISTING_READ can get a shadow too.  All three turn back into a READ when they are routed again.
 *
 * Read next: request/exec/forward/forward_logged_reads.c, logged_reads.h.
 */
#pragma once

#include "base/compiler.h"

/* The kind of a request.  The functions below rely on the order of the values, which are never
 * stored in a log or sent in a frame. */
enum request_kind {
    /* The request changes nothing, and runs again if it is resent. */
    REQUEST_READ,
    /* A read for which the leader also reports the undeclared keys that it has used. */
    REQUEST_LISTING_READ,
    /* A step of a cross-group transaction, and not a command.  argv[1] holds the step
     * (wire/txn_step_wire.h). */
    REQUEST_STEP,
    /* A transaction step that releases locks.  It may overtake earlier requests, since they may be
     * waiting for those locks.  Only its sender distinguishes it from other steps. */
    REQUEST_UNLOCKING_STEP,
    /* The step that decides a transaction.  Its answer has to survive a change of leader. */
    REQUEST_DECIDING_STEP,
    /* The request may change keys, or the cluster's settings. */
    REQUEST_WRITE,
    /* A read that is logged, so that a retry gets the same answer as the first attempt. */
    REQUEST_LOGGED_READ,
    /* A logged copy of a read.  No client waits for it, and no statistics count it. */
    REQUEST_SHADOW,
};

/* Returns the kind of a command as its client has sent it. */
static inline enum request_kind kind_of_command(bool is_write)
{
    return is_write ? REQUEST_WRITE : REQUEST_READ;
}

/* Returns true if a request of this kind must run at most once.  Even if it only reads, it then
 * goes through the log like a write, where a retry is recognised by its sequence number. */
static inline bool kind_runs_once(enum request_kind kind)
{
    return kind >= REQUEST_DECIDING_STEP;
}

static inline bool kind_is_step(enum request_kind kind)
{
    return kind >= REQUEST_STEP && kind <= REQUEST_DECIDING_STEP;
}

/* Returns true for a read whose answer is stored in the sessions: a logged read or a shadow. */
static inline bool kind_is_logged_read(enum request_kind kind)
{
    return UNLIKELY(kind >= REQUEST_LOGGED_READ);
}

/* Returns true if the leader has to find out which undeclared keys a read of this kind uses. */
static inline bool kind_lists_keys(enum request_kind kind)
{
    return UNLIKELY(kind == REQUEST_LISTING_READ || kind == REQUEST_SHADOW);
}
