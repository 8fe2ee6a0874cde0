/*
 * peer_memory.c — see peer_memory.h.
 */
#include "network/peer/peer_memory.h"

#include "network/peer/peer_link.h"

uint64_t peers_buffer_bytes(const struct peers *peers)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < peers->places_used; i++) {
        const struct peer_link *link = peers->links[i];
        bytes += link != NULL ? link->input.capacity + link->output.capacity : 0;
    }
    return bytes;
}
