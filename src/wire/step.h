/*
 * step.h — what a transaction asks of one group's leader, and the replies, as bytes.  Pure.
 *
 * A step travels as a forwarded request (forward_wire.h), and its reply as a bulk string.  An error
 * in its place ends the transaction, and is its answer.  Numbers and texts are those of
 * base/wire.h.
 *
 * A step is sent to one partition.  Its *range* is the aligned 2^shift partitions around that one,
 * which lie in one group.  Before cluster version 0.4 the shift is 0.
 *
 *   step    kind, u64 process, number (the id), stamp, grant, count, index, patience, time,
 *           flags + 256 * shift, body
 *   reply   status, stamp, grant, time, applied index, logged index, flags, body
 *
 *   step      its body                          the reply's
 *   READ      operations, which lock nothing    a result for each; with STEP_CONFIRMS it says
 *                                               whether all was so since `index`
 *   LOCK      operations                        likewise
 *   MORE      -                                 the next part of a long reply
 *   CHECK     pairs: key, was there             -    what READ has seen at `index` still holds; or,
 *                                                    with a grant, the locks do, and are released
 *             with STEP_HAS_NUMBER first the    the answer, if the number was used before
 *             five numbers of an origin
 *             with STEP_SURVEYS how many keys,  -    none that matches has come or gone since
 *             and the patterns of PARTITION          `index`
 *   WRITE     effects, of which more follow     -
 *   PREPARE   home, shares, effects             -
 *   DECIDE    digest, ranges, answer, shares,   the answer, if the number was used before
 *             effects
 *   COMMIT, ABORT, TOUCH                        -
 *   BY_KEY    opcode, and pairs: key, index     pairs: applied index, or 0 if that is no higher;
 *                                               the command's reply, or nothing if the key is newer
 *   ASK       -                                 -    the status is the decision
 *
 * `effects` are those of the step's own partition.  `shares` stand there only with a shift: a text
 * of pairs, another partition and its effects.  `ranges` are numbered like groups (group_number.h).
 *
 *   operation                           its result
 *   KEY        key, what it may cost    0 if it is missing, else its first expiry or 1; version,
 *                                       cost, effects that put it
 *   WATCH      key, token               1 if it has not changed
 *   CALL       call (forward_wire.h),   1 if it has written, reply in RESP3, messages
 *              its WRITER event if it
 *              has one (push.h), seed
 *   PARTITION  nothing; from 0.5 on a   the number of keys of each database
 *              survey's sized patterns
 *   NAMES      a pattern, or nothing    a text of triples: key, type, expiry
 *   READOUT    ticket                   1 if the partition's view was opened
 *   USE        key, which is not sent   without locks, 1 if it is there; with its flag, 1 if it
 *                                       has got the lock; else nothing
 *   RUN        as CALL                  as CALL.  It is a client's request: the leader prepares it,
 *                                       and runs it by its own time
 *   CHANGED    key, a time              1 if it may have been written or removed after that time
 *
 * Read next: txn.h.
 */
#pragma once

#include "db/prepared.h"
#include "sharding/group_number.h"

enum step_kind {
    STEP_READ,
    STEP_LOCK,
    STEP_MORE,
    STEP_CHECK,
    STEP_WRITE,
    STEP_PREPARE,
    STEP_DECIDE,
    STEP_COMMIT,
    STEP_ABORT,
    STEP_TOUCH,
    STEP_ASK,
    STEP_BY_KEY,
    STEP_KINDS,
};

enum step_flag {
    STEP_ONLY_FREES = 1 << 0,   /* a full disk takes it */
    STEP_HAS_NUMBER = 1 << 1,   /* its client has numbered it */
    STEP_CONFIRMS = 1 << 2,     /* a READ that may need no CHECK */
    STEP_TELLS_OTHERS = 1 << 3, /* a DECIDE whose coordinator sends the COMMITs */
    STEP_IS_SHARED = 1 << 4,    /* by unrelated clients; it locks in one round */
    STEP_GIVES_WAY = 1 << 5,    /* a LOCK that does not wait for a stuck one */
    STEP_SURVEYS = 1 << 6,      /* it reads all names of its partition; cluster version 0.4 */
    STEP_FLAGS_END = 1 << 7,
};

enum { STEP_SHIFT_MAX = 6 }; /* the partitions of a range are the bits of one word */

static inline uint32_t step_range(uint32_t partition, uint32_t shift)
{
    return group_number(partition >> shift << shift, 1u << shift);
}

struct step {
    enum step_kind kind;
    struct txn_id id;
    uint64_t stamp;       /* its age: the lower one goes first */
    uint64_t grant;       /* names the locks that it holds here; 0: none so far */
    uint64_t count;       /* of its steps here that were done */
    uint64_t index;       /* of READ and CHECK */
    uint32_t patience_ms; /* so long its coordinator may be silent */
    uint64_t now_ms;      /* the time by which calls go; 0: no leader has told one yet */
    uint32_t flags;       /* enum step_flag */
    uint32_t shift;
    struct slice body;
    bool is_pop; /* not sent: it is the DECIDE of a pop (request.is_pop) */
};

enum step_status {
    STEP_DONE,
    STEP_AGAIN,    /* nothing was done: it would have to wait longer.  ASK: not decided yet */
    STEP_GO_ON,    /* done, and another one of its kind has to follow; of a reply: STEP_MORE */
    STEP_LOST,     /* it holds nothing here, and is never going to commit.  For a READ with
                      STEP_SURVEYS the body may be the u32 number of the node's keys */
    STEP_REPEATED, /* likewise: its client's number was used before */
    STEP_STUCK,    /* see STEP_GIVES_WAY.  The body is the u64 hash of the key, or 0 for all keys */
    STEP_EXCLUSIVE, /* as STEP_LOST: a read lock was not enough; cluster version 0.5 */
    STEP_STATUSES,
};

enum step_reply_flag {
    STEP_IS_FULL = 1 << 0, /* a replica has no memory left */
    STEP_IS_CONFIRMED = 1 << 1,
    STEP_IS_QUEUED = 1 << 2, /* a shared LOCK waits for another shared batch, which will move */
    STEP_IS_STANDBY = 1 << 3,
    STEP_IS_TORN = 1 << 4,    /* a standby that refuses reads */
    STEP_HAS_WAITED = 1 << 5, /* `awaited` follows the flags; cluster version 0.5 */
    STEP_HAS_OFFSET = 1 << 6, /* and then `version_offset`; likewise */
    STEP_REPLY_FLAGS_END = 1 << 7,
};

struct step_reply {
    enum step_status status;
    uint64_t stamp; /* the highest that the leader has seen */
    uint64_t grant;
    uint64_t now_ms;
    uint64_t applied;
    uint64_t
        logged; /* of DECIDE and COMMIT: the index of their entry; 0: another step has logged it */
    uint32_t flags;          /* enum step_reply_flag */
    uint64_t awaited;        /* the hash of a key for which a LOCK has waited for another node */
    uint64_t version_offset; /* struct kv_import_record */
    struct slice body;
};

/* Both append, the body too; more of it may follow. */
void step_write(struct buffer *to, const struct step *step);
void step_reply_write(struct buffer *to, const struct step_reply *reply);
/* Untrusted bytes; the body borrows from them. */
MUST_USE bool step_read(struct slice bytes, struct step *out);
MUST_USE bool step_reply_read(struct slice bytes, struct step_reply *out);

/* The expiry with which a KEY's effects put a key that its leader has found expired. */
enum { STEP_LONG_AGO_MS = 1 };

enum operation_kind {
    OPERATION_KEY,
    OPERATION_WATCH,
    OPERATION_CALL,
    OPERATION_PARTITION,
    OPERATION_NAMES,
    OPERATION_READOUT,
    OPERATION_USE,
    OPERATION_RUN,
    OPERATION_CHANGED, /* cluster version 0.4 */
    OPERATION_KINDS,
};

/* All kinds have one form. */
struct operation {
    enum operation_kind kind;
    struct slice text; /* the key, or the call */
    uint64_t number;   /* the cost, token, seed, ticket or time */
    /* KEY: it was asked for before.  CALL: a script makes it.  USE, from cluster version 0.5 on:
     * it is skipped if it is locked. */
    bool flag;
    bool only_reads; /* KEY, USE: it takes a read lock; cluster version 0.5 */
};

void operation_write(struct buffer *to, const struct operation *operation);
/* False: none is left, or the wire has failed. */
bool operation_next(struct wire *wire, struct operation *out);
