/*
 * trace.h — follows sampled requests from their arrival to their reply, and notes what they wait
 * for on the way (services/meter/samples.h).
 *
 * Every request is traced while there are fewer than TRACES_PER_SECOND; beyond that one in so many,
 * at random.  A trace is found by its request's asker.  All other requests pay for a test of one
 * bit in `filter` at each place that calls trace_enter.
 *
 *   trace_pick, trace_begin, trace_dispatched    around the dispatch of a request
 *   trace_alias                                  the node asks itself for it, under another asker
 *   trace_enter                                  it begins to wait for something else
 *   trace_logged, trace_durable                  this node's log has it; its disk has it
 *   trace_answered                               the reply is written
 *   trace_sent                                   after replies were sent: traces end
 *
 * A wait during which the loop was held up (meter.held_ns) counts as `queue`, whatever it was for.
 * And a trace charges its client for all the requests that it stands for, unless they are measured
 * one by one anyway.
 *
 * A trace's connection is looked at only while answers are owed to it, which keeps it alive.
 */
#pragma once

#include "answer/answers.h"
#include "services/meter/samples.h"

struct io;

enum { TRACES_MAX = 32, TRACES_PER_SECOND = 1000, TRACE_FILTER_LOG = 10 };

/* Which of a stream of requests are traced. */
struct sampler {
    uint64_t requests;       /* so far */
    uint64_t sampled, due;   /* `requests` at the last sample, and at the next */
    uint64_t ticked;         /* and at the last trace_tick */
    uint32_t stride, recent; /* requests a sample; samples since that was set */
};

struct trace {
    struct asker asker;
    struct asker alias; /* ASKER_REMOTE: under this one it runs on this node */
    const struct command *command;
    uint64_t tickets; /* a client's reply leaves when all answers below this one have */
    bool is_answered, is_write;
    bool is_free; /* nothing holds its reply back: it leaves in this iteration */
    enum request_part part;
    uint64_t since_ns;
    /* The meter's held_ns had this value when the part began. */
    uint64_t held_ns;
    uint64_t parts_ns[REQUEST_PARTS];
    uint64_t sequence; /* PART_DISK of a member: durable when the log is, up to here */
    uint32_t weight;
    uint64_t slowlog_id;        /* the next one when it began */
    struct slowlog_entry entry; /* for the slow log; `args` is owned, and may be NULL */
};

struct tracer {
    uint32_t count;
    uint64_t filter[(1 << TRACE_FILTER_LOG) / 64]; /* a bit for each trace, by trace_bit */
    struct io *io;                                 /* borrowed */
    struct meter *meter;                           /* borrowed */
    struct answers *answers;                       /* borrowed */
    struct sampler clients, peers;
    uint64_t random;
    uint64_t ticked_ns, aged_ns;
    struct trace traces[TRACES_MAX];
    struct samples samples;
};

/* A request that is about to be dispatched. */
struct traced_request {
    struct asker asker;            /* of a client: with the ticket that it will get, if any */
    const struct command *command; /* NULL: unknown */
    uint32_t argc;
    const struct slice *argv;
    uint32_t batch;   /* requests that it was picked from */
    uint64_t turn_ns; /* when this iteration of the loop began */
};

struct tracer *tracer_new(struct io *io, struct answers *answers);
void tracer_free(struct tracer *tracer); /* NULL is allowed */
/* A few times a second: adapts the rate of sampling. */
void trace_tick(struct tracer *tracer, uint64_t now_ns);

/* Which of the next `count` requests to trace; UINT32_MAX: none.  The caller adds those that it
 * takes to sampler->requests afterwards. */
uint32_t trace_pick_due(struct tracer *tracer, uint32_t count);
static inline uint32_t trace_pick(struct tracer *tracer, const struct sampler *sampler,
                                  uint32_t count)
{
    return LIKELY(sampler->requests + count < sampler->due) ? UINT32_MAX
                                                            : trace_pick_due(tracer, count);
}
/* NULL: it is no read or write of data.  Else valid until trace_sent. */
struct trace *trace_begin(struct tracer *tracer, const struct traced_request *request);
/* A client's request has been answered, or has its ticket. */
void trace_dispatched(struct tracer *tracer, struct trace *trace);

static inline uint64_t trace_bit(const struct asker *asker)
{
    uint64_t name = asker->kind == ASKER_REMOTE
                        ? asker->remote.request
                        : (uintptr_t)asker->client.conn + asker->client.ticket;
    return name * UINT64_C(0x9e3779b97f4a7c15) >> (64 - TRACE_FILTER_LOG);
}

static inline bool trace_filter_has(const struct tracer *tracer, const struct asker *asker)
{
    uint64_t bit = trace_bit(asker);
    return (tracer->filter[bit / 64] >> bit % 64 & 1) != 0;
}

/* False: the request surely has no trace.  `tracer` may be NULL. */
static inline bool trace_may_be(const struct tracer *tracer, const struct asker *asker)
{
    return tracer != NULL && UNLIKELY(tracer->count > 0) &&
           (UNLIKELY(trace_filter_has(tracer, asker)) || asker->kind == ASKER_PART);
}

void trace_alias_found(struct tracer *tracer, const struct asker *asker, struct asker alias);
/* From now on, what happens to `alias` happens to the asker's request.  Returns `alias`. */
static inline struct asker trace_alias(struct tracer *tracer, const struct asker *asker,
                                       struct asker alias)
{
    if (trace_may_be(tracer, asker)) {
        trace_alias_found(tracer, asker, alias);
    }
    return alias;
}
void trace_enter_found(struct tracer *tracer, const struct asker *asker, enum request_part part);
/* Of a command that was split, the part that came last counts. */
static inline void trace_enter(struct tracer *tracer, const struct asker *asker,
                               enum request_part part)
{
    if (trace_may_be(tracer, asker)) {
        trace_enter_found(tracer, asker, part);
    }
}
/* The request has just run for so long over an overlay, and now goes on waiting. */
void trace_note_run(struct tracer *tracer, const struct asker *asker, uint64_t took_ns);
void trace_answered_found(struct tracer *tracer, const struct asker *asker);
/* Before the connection is told.  Its last answer lets the replies of all its traces leave. */
static inline void trace_answered(struct tracer *tracer, const struct asker *asker)
{
    if (tracer != NULL && UNLIKELY(tracer->count > 0) &&
        (trace_filter_has(tracer, asker) ||
         (asker->kind == ASKER_CLIENT && conn_owed(asker->client.conn) == 1))) {
        trace_answered_found(tracer, asker);
    }
}

/* A member's log has all that was proposed so far, up to this record. */
void trace_logged(struct tracer *tracer, uint64_t sequence);
void trace_durable(struct tracer *tracer, uint64_t sequence);
void trace_sent(struct tracer *tracer, uint64_t wall_ms);
