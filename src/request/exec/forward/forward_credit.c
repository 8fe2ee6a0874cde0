/*
 * forward_credit.c — bounds the long answers that a leader has under way to one other node.
 *
 * The node that has the client limits its requests by the replies that it expects
 * (network/server/conn_window.c).  Without a replica it can be far off, but the leader knows the
 * sizes.  So each request with a long forecast takes credit from its link until it is answered.
 * While the credit and the link's unsent answers together are over the limit, such a request is
 * refused.  Its node sends it again a moment later, unless it has closed the client meanwhile.
 */
#include "request/exec/forward/forward_internal.h"

#include "base/mem.h"

enum {
    CREDIT_PLACES = 1024,
    /* A request with credit may be waiting for a lock, and the step that frees the lock may stand
     * behind a refused request.  So credit lapses when none was given for so long. */
    LAPSE_MS = 500,
};

/* Requests by the low bits of their ids.  Those that meet in one place are charged to the last. */
struct link_credit {
    uint64_t bytes; /* of all places */
    uint64_t given_ms;
    struct {
        uint64_t request, bytes;
    } places[CREDIT_PLACES];
};

bool forward_credit_take(struct forward *forward, uint64_t link, uint64_t request, uint64_t bytes,
                         uint64_t limit_bytes)
{
    struct asking_link *asking = forward_link_get(forward, link);
    if (asking->credit != NULL && forward->now_ms >= asking->credit->given_ms + LAPSE_MS) {
        mem_free(asking->credit);
        asking->credit = NULL;
    }
    if (asking->credit == NULL) {
        asking->credit = mem_zalloc(sizeof(*asking->credit));
        asking->credit->given_ms = forward->now_ms;
    }
    struct link_credit *credit = asking->credit;
    if (credit->bytes + asking->bytes + peers_queued_bytes(forward->peers, link) >= limit_bytes) {
        return false;
    }
    credit->places[request % CREDIT_PLACES].request = request;
    credit->places[request % CREDIT_PLACES].bytes += bytes;
    credit->bytes += bytes;
    credit->given_ms = forward->now_ms;
    return true;
}

void forward_credit_return(struct link_credit *credit, uint64_t request)
{
    if (credit->places[request % CREDIT_PLACES].request == request) {
        credit->bytes -= credit->places[request % CREDIT_PLACES].bytes;
        credit->places[request % CREDIT_PLACES].bytes = 0;
    }
}
