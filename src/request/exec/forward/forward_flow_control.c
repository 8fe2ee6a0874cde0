/*
 * forward_flow_control.c — flow control that limits the long answers that a leader has in flight to
 * one other node.
 *
 * The client's node limits its requests by the reply sizes that it expects
 * (network/server/conn_reply_flow_control.c).  Without a replica its estimates can be far off, but
 * the leader knows the sizes.  So each request with a long estimated reply takes credit from its
 * link until it is answered.  While the credit and the link's unsent answers together exceed the
 * limit, such a request is refused.  Its node resends it shortly afterwards, unless it has closed
 * the client's connection meanwhile.
 *
 * A request that waits in the leader's queue holds no credit, and takes it when its turn has come
 * (leader/queue.c).  So the requests that have waited for one lock or one value on disk do not all
 * answer at once, and none of them keeps out the message that would release its lock.
 */
#include "request/exec/forward/forward_internal.h"

#include "base/mem.h"

enum {
    CREDIT_PLACES = 1024,
    /* All of a link's reservations for long replies (its credit) lapse if none was granted for this
     * long.  A request with credit may be waiting for a majority, or may never be answered. */
    LAPSE_MS = 500,
};

/* The reply bytes that one link's requests have reserved, indexed by the low bits of the request
 * ids.  Requests that collide in a slot are charged to the latest one. */
struct link_credit {
    /* The total of the reply bytes that are reserved in `places`. */
    uint64_t bytes;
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

void forward_credit_put_back(struct forward *forward, uint64_t link, uint64_t request)
{
    struct link_credit *credit = forward_link_get(forward, link)->credit;
    if (credit != NULL) {
        forward_credit_return(credit, request);
    }
}
