/*
 * span.h — which requests are for the coordinator (span.c).
 */
#pragma once

#include "request/common/independent.h"

static inline bool span_is_on(const struct dispatch *dispatch)
{
    return dispatch->txns != NULL &&
           feature_is_on(dispatch->shard->keyspace.cluster_version, FEATURE_TRANSACTIONS);
}
/* The connection has requests with the coordinator. */
static inline bool span_holds(struct conn *conn)
{
    return conn != NULL && UNLIKELY(conn_info(conn)->spanning.last != NULL);
}
/* With ordered-pipelines: it must not take effect before an earlier one of its connection. */
bool span_keeps_order(const struct dispatch *dispatch, const struct request *request);
/* The group that is sure to run it; SCOPE_NONE: it may need others. */
uint32_t span_group_of(const struct dispatch *dispatch, const struct request *request);
/* Whether all that its connection has under way has gone straight to the request's group. */
bool span_may_follow(const struct dispatch *dispatch, const struct request *request);
/* Before the request goes straight to its group. */
void span_note_direct(const struct dispatch *dispatch, const struct request *request);

struct span_plan {
    bool is_coordinated; /* else it goes to its group, or in parts */
    bool is_direct;      /* then: span_note_direct has to be called */
    uint32_t flags;      /* enum txn_flag */
    /* It goes to its group, or in parts, whatever is under way (common/independent.h). */
    bool is_independent;
    /* If it is coordinated, no independent request may pass it unless this is INDEPENDENCE_NONE. */
    enum independence independence;
};
struct span_plan span_plan(const struct dispatch *dispatch, const struct request *request);
/* OUTCOME_REPLAN unless the plan is coordinated.  It marks a request that is independent. */
enum outcome span_run(struct dispatch *dispatch, struct request *request, struct span_plan plan);

/* Whether a request that went to one group can become a transaction; and then it does. */
bool span_is_possible(const struct dispatch *dispatch, const struct request *request);
void span_strayed(struct dispatch *dispatch, const struct request *request);
