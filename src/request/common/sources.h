/*
 * sources.h — a set of client connections, as a leader can tell them apart. Pure.
 *
 * A connection is known by the link that its requests came over, and by a number that its node gave
 * it. The set may hold a connection that was never added, which makes that one wait needlessly, but
 * it never misses one. That happens only if the numbers of two differ by a multiple of SOURCE_BITS.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
    SOURCE_BITS = 8192,
    /* For what a node asks on behalf of no client.  With 0, all its connections would wait behind
     * such a request. */
    SOURCE_NODE = UINT16_MAX,
};

struct source {
    uint64_t link;   /* 0: a client of this node */
    uint16_t number; /* 0: it may be any connection behind that link */
};

/* Zeroed, it is empty. */
struct sources {
    uint64_t connections[SOURCE_BITS / 64];
    uint64_t links;       /* a bit for each link that has a connection in the set */
    uint64_t whole_links; /* and for each link whose connections are all in it */
};

static inline uint32_t source_bit(struct source source)
{
    enum { LINK_STRIDE = 5063 }; /* spreads the low numbers of different links over the set */
    return (uint32_t)((source.link * LINK_STRIDE + source.number) % SOURCE_BITS);
}

static inline void sources_add(struct sources *sources, struct source source)
{
    uint64_t link = UINT64_C(1) << source.link % 64;
    sources->links |= link;
    sources->whole_links |= source.number == 0 ? link : 0;
    sources->connections[source_bit(source) / 64] |= UINT64_C(1) << source_bit(source) % 64;
}

static inline bool sources_have(const struct sources *sources, struct source source)
{
    uint64_t link = UINT64_C(1) << source.link % 64;
    return (sources->links & link) != 0 &&
           (source.number == 0 || (sources->whole_links & link) != 0 ||
            (sources->connections[source_bit(source) / 64] >> source_bit(source) % 64 & 1) != 0);
}
