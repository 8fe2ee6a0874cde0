/*
 * peer_memory.h — the memory that frames take on their way between nodes.
 */
#pragma once

#include <stdint.h>

struct peers;

/* Allocated for the input and output of all links. */
uint64_t peers_buffer_bytes(const struct peers *peers);
