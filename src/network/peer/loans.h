/*
 * loans.h — gaps (network/protocol/gap.h) in answers that go to another node.
 *
 * The answer travels at once and in its order, with a mark for each gap.  The node that ran the
 * command keeps what fills the gap: it lends it.  The node with the client borrows it, and asks for
 * slices as the client reads, LOAN_SLICES_MAX ahead.  They come in the client's protocol and are
 * passed on unread.  So neither node holds the value, and who leads meanwhile does not matter.
 *
 *   PEER_FRAME_LOAN_ASK     u64 request, u8 which of its gaps, u8 protocol, u8 slices
 *                           slices 0: it is still wanted; 255: not any more
 *   PEER_FRAME_LOAN_SLICE   u64 request, u8 which of its gaps, u8 kind, the bytes
 *                           kind 0: more follow; 1: the last; 2: there is no such loan
 *
 * A loan ends with its link, and when nothing is heard about it for LOAN_SILENT_MS.  The borrower's
 * gap is lost then.
 *
 * Read next: forward.h.
 */
#pragma once

#include "base/compiler.h"
#include "network/peer/peers.h"
#include "network/protocol/gap.h"

enum { PEER_FRAME_LOAN_ASK = 16, PEER_FRAME_LOAN_SLICE = 17 }; /* CLIENT channel */

struct loan;
struct log;

struct loan_list {
    struct loan *first, *last;
    uint32_t count;
};

/* Zeroed but for the pointers: ready. */
struct loans {
    struct peers *peers; /* borrowed */
    struct log *log;     /* likewise */
    struct loan_list lent, borrowed;
    uint64_t now_ms;
    uint64_t look_ms; /* when links and silence are looked at next */
    bool has_work;    /* for loans_step, right now */
    /* So many clients have lost their connections with a borrowed gap. */
    uint64_t lost;
};

/* What was borrowed has been released before. */
void loans_deinit(struct loans *loans);

/* Takes over the gaps of the answer to a request that came over this link; 0: from this node. */
void loans_lend(struct loans *loans, uint64_t link, uint64_t request, struct gap *gaps);
/* The gaps of an answer that has come over this link with so many marks; the caller's. */
struct gap *loans_borrow(struct loans *loans, uint64_t link, uint64_t request, uint32_t count);

/* False: it is malformed, or of another kind. */
MUST_USE bool loans_on_frame(struct loans *loans, const struct peer_event *event);
/* Once per iteration: asks, sends a few slices, and ends what is over. */
void loans_step(struct loans *loans, uint64_t now_ms);
uint64_t loans_deadline_ms(const struct loans *loans); /* UINT64_MAX: none */
