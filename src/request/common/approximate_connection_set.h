/*
 * approximate_connection_set.h — an approximate set of client connections from any node, as a
 * leader can tell them apart.  The identifiers call a connection a `source`.
 *
 * A connection is identified by the link that its requests came over, and by a number that its node
 * gave it.  The set may report a connection that was never added, which makes that connection wait
 * needlessly, but it never misses one.  A false positive happens only if the numbers of two
 * connections differ by a multiple of SOURCE_BITS.  The functions are pure.
 */
#pragma once

#include <stdint.h>

enum {
    SOURCE_BITS = 8192,
    /* The connection number for a node's internal requests.  With 0, which means any connection,
     * all its clients would wait behind such a request. */
    SOURCE_NODE = UINT16_MAX,
};

struct source {
    /* The link to the client's node, or 0 for a client of this node. */
    uint64_t link;
    /* The number that the client's node gave the connection, or 0 for any connection behind that
     * link. */
    uint16_t number;
};

/* A bit set of client connections, with false positives.  A zeroed struct is the empty set. */
struct sources {
    uint64_t connections[SOURCE_BITS / 64];
    /* A bit for each link that has a connection in the set. */
    uint64_t links;
    /* A bit for each link whose connections all count as being in the set. */
    uint64_t whole_links;
};

static inline uint32_t source_bit(struct source source)
{
    /* This multiplier spreads the low connection numbers of different links over the bit set. */
    enum { LINK_STRIDE = 5063 };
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
