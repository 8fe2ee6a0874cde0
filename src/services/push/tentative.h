/*
 * tentative.h — what a transaction subscribes to holds if and only if it runs.
 *
 * That is known only with its answer, but no message behind its commit may be missed.  So new
 * subscriptions begin when EXEC arrives, and those that it ends stay.  Meanwhile what the
 * connection is told is kept twice, as it is to be told in either case.
 *
 * Read next: answer/selecting.h (who brings the answer), request/front/pubsub.c.
 */
#pragma once

#include "services/common/topics.h"

struct tentative {
    struct buffer if_run, if_not; /* pushes */
    uint64_t counted;             /* of their bytes, in push->tentative_bytes */
    uint32_t ending[TOPIC_KINDS]; /* of the subscriber's counts */
    bool was_tracking, sets_tracking;
    bool has_ended_some; /* tentative_hasten */
    bool is_announced;   /* the other nodes have been told of it */
};

/* Made at first use. */
struct tentative *tentative_of(struct subscriber *subscriber);
void tentative_subscribe(struct subscriber *subscriber, enum topic_kind kind, struct slice name);
/* It may be gone behind this. */
void tentative_unsubscribe(struct subscription *subscription);
/* Of its subscriptions, so many are left if the transaction runs. */
static inline uint32_t tentative_count(const struct subscriber *subscriber, enum topic_kind kind)
{
    const struct tentative *tentative = subscriber->tentative;
    return subscriber->counts[kind] - (tentative != NULL ? tentative->ending[kind] : 0);
}
/* A push that comes by a subscription with this fate. */
void tentative_keep(const struct subscriber *subscriber, enum fate fate, struct slice bytes);

/* Only an error can stop the transaction: what it ends does so now, and counts no longer. */
void tentative_hasten(struct subscriber *subscriber);
/* Before the answer.  Who cannot be given back all that it had is disconnected.  The subscriber may
 * be NULL, have nothing tentative, and be gone behind this. */
void tentative_end(struct subscriber *subscriber, bool has_run);
/* It is about to lose all its subscriptions. */
void tentative_free(struct subscriber *subscriber);
