/*
 * forward_wire.h — forwarded requests and their answers as bytes.  Pure.
 *
 *   PEER_FRAME_REQUESTS: one request after another
 *     u64 id, varint group, varint term, u8 flags,
 *     [u64 node, varint boot, varint seq, varint floor: HAS_ORIGIN] [varint source: HAS_SOURCE]
 *     call: varint size and name, varint arguments, each varint size and bytes
 *     or its outline: u8 0, then the same without the arguments' bytes
 *     or a call that refers to code which the link has carried (script_dictionary.h)
 *
 *   PEER_FRAME_ARGUMENTS: u64 id, the next of these bytes
 *   PEER_FRAME_PROGRESS: u32 group
 *
 *   PEER_FRAME_ANSWERS: one answer after another
 *     u64 id, u8 kind, [varint applied: kind has FORWARD_ANSWER_APPLIED],
 *     and unless it is a refusal  varint version, varint size, reply in RESP3
 *
 * A command travels by its name: nodes of different versions may number their commands differently.
 * An answer that is too large for a frame travels as parts and a last one; they lie in order on the
 * link.  An id is the sender's word for one sending of one request.  Every frame of requests has
 * the flag FORWARD_TAKES_APPLIED, without which release 0.8.0 does not say what it has applied.
 *
 * A sender may set FORWARD_TAKES_REPEATED.  Then each answer from the sessions is preceded by one
 * of the kind FORWARD_ANSWER_REPEATED.  For a reply, that one has the keys that the write has used
 * (db/changed_keys.h), or nothing.  And a read with an origin that is not marked as a write is a
 * shadow (request/exec/forward/forward_logged_reads.c).  The 32 bits of `source` above its lowest
 * 16 may hold the fingerprint of the patterns by which the request is independent
 * (request/common/independent_keys.h).  With the next bit, a read asks for an answer of the kind
 * FORWARD_ANSWER_REPEATED that has the keys which it has used without declaring them.
 *
 * Bit 49 of `source` says that a u64 follows it: the seed of a script or transaction.
 * FORWARD_ANSWER_RESULT beside the kind marks an error as the request's own result.  An answer of
 * the kind FORWARD_ANSWER_CHARGE may precede the real one.  Its version is a running time in
 * nanoseconds (answers_charge), and its reply is empty.
 *
 * The reply may have marks of gaps (remote_cursors.h) when the id has the bit REQUEST_TAKES_GAPS.
 *
 * Readers take untrusted bytes.  Read next: forward.h.
 */
#pragma once

#include "answer/answers.h"
#include "command/command.h"

/* ── requests ────────────────────────────────────────────────────────────────────────────────── */

struct forward_wire_request {
    uint64_t id;
    uint32_t group; /* any 32 bits: the reader's caller knows which there are */
    uint64_t term;
    bool is_write, follows_writes; /* request_runs_once; request.follows_unanswered */
    bool is_shadow;                /* REQUEST_SHADOW; it is a write with an origin */
    bool lists_keys;               /* REQUEST_LISTING_READ */
    bool is_resp;                  /* request.is_resp */
    bool precedes_overlay;         /* likewise */
    uint16_t source;               /* request.source */
    uint32_t independent_by;       /* request.independent_by */
    uint64_t seed;                 /* request.seed */
    bool is_renewed;               /* the first of its group since one was refused or sent again */
    bool is_step; /* its call is EXEC with one argument, a step (wire/txn_step_wire.h) */
    struct request_origin origin; /* node 0: none; else floor <= seq */
};

/* What a request asks for.  argv[0] is the command's name. */
struct forward_wire_call {
    uint32_t argc;
    const struct slice *argv;
    size_t bytes;        /* that it took, about */
    struct spool *spool; /* where large arguments lie; may be NULL */
};

enum { FORWARD_WIRE_HEAD_BYTES_MAX = 8 + 10 + 10 + 1 + 8 + 3 * 10 + 8 + 8 };

size_t forward_wire_call_size(const struct command *command, uint32_t argc,
                              const struct slice *argv);
/* Writes forward_wire_call_size bytes; argv[0] is replaced by the command's name. */
void forward_wire_call_write(const struct command *command, uint32_t argc, const struct slice *argv,
                             char *to);
/* Writes what precedes the call, at most FORWARD_WIRE_HEAD_BYTES_MAX bytes; returns how many. */
size_t forward_wire_request_write(const struct forward_wire_request *request, char *to);

/* Both move *left behind what they read.  The call's arguments borrow from *left, and its argv is
 * `args` (grows).  False: malformed; *left stays, and *out is undefined. */
[[nodiscard]] bool forward_wire_request_read(struct slice *left, struct forward_wire_request *out);
[[nodiscard]] bool forward_wire_call_read(struct slice *left, struct command_args *args,
                                          struct forward_wire_call *out);

/* As forward_wire_call_size and forward_wire_call_write. */
size_t forward_wire_outline_size(const struct command *command, uint32_t argc,
                                 const struct slice *argv);
void forward_wire_outline_write(const struct command *command, uint32_t argc,
                                const struct slice *argv, char *to);
/* *out_bytes: of the arguments, at least one.  False: it is none, and *left stays. */
[[nodiscard]] bool forward_wire_outline_read(struct slice *left, struct slice *out,
                                             size_t *out_bytes);
/* The call of an outline that was read, and of its arguments' bytes; it borrows from both. */
struct forward_wire_call forward_wire_outline_fill(struct slice outline, struct spool *spool,
                                                   struct command_args *args);

/* ── answers ─────────────────────────────────────────────────────────────────────────────────── */

enum forward_answer_kind {
    FORWARD_ANSWER_WHOLE,
    FORWARD_ANSWER_PART,     /* more follows */
    FORWARD_ANSWER_LAST,     /* the end of one in parts */
    FORWARD_ANSWER_REFUSED,  /* surely not done */
    FORWARD_ANSWER_REPEATED, /* the answer that follows is that of an earlier sending */
    FORWARD_ANSWER_FINDINGS, /* It answers an inquiry (in_doubt_inquiry_wire.h). */
    FORWARD_ANSWER_CHARGE,   /* It says how long the request has run. */
    FORWARD_ANSWER_KINDS,
};

enum {
    FORWARD_TAKES_APPLIED = 1 << 0,  /* a flag of the frame */
    FORWARD_TAKES_REPEATED = 1 << 1, /* likewise */
    FORWARD_ANSWER_APPLIED = 1 << 4, /* beside the kind */
    FORWARD_ANSWER_RESULT = 1 << 5,  /* likewise */
};

struct forward_wire_answer {
    uint64_t id;
    enum forward_answer_kind kind;
    uint64_t version;
    uint64_t applied;  /* of the group's log, by who answers; 0: not said */
    struct slice resp; /* not checked */
    bool is_result;    /* The error is no refusal, whatever it says (answer_mark_result). */
};

enum { FORWARD_WIRE_ANSWER_HEAD_BYTES_MAX = 8 + 1 + 3 * 10 };

/* Writes at most FORWARD_WIRE_ANSWER_HEAD_BYTES_MAX and resp.size bytes; returns how many. */
size_t forward_wire_answer_write(const struct forward_wire_answer *answer, char *to);
[[nodiscard]] bool forward_wire_answer_read(struct slice *left, struct forward_wire_answer *out);
