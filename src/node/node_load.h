/*
 * node_load.h — a node answers while it loads its data.
 *
 * A thread of its own loads (recovery.h) into a shard of its own.  Meanwhile the loop
 * turns with the node's shard, which is empty and logs nowhere: whoever asks for data gets the
 * error LOADING, as from Redis; INFO and the port of metrics say how far it is.  What is loaded
 * then becomes the node's, between two iterations.
 *
 * Most starts take moments.  So clients are first kept waiting for LOADING_PATIENCE_MS, and hear of
 * it only when it takes longer.
 *
 * Nothing is written before all is loaded: a stop before that ends the process on the spot.  The
 * simulator has no threads; there a node loads within node_start.
 *
 * Read next: node_start.c, recovery_internal.h (how several threads share the work).
 */
#pragma once

#include "base/compiler.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct node;

enum { LOADING_PATIENCE_MS = 500 };

struct loading;

/* Listens for clients, and begins.  < 0: `error` says why not. */
MUST_USE int node_load_begin(struct node *node, char *error, size_t error_size);
/* node_run_once while node->loading is set; when all is loaded the node serves.  < 0: it cannot,
 * and node->error says why. */
MUST_USE int node_load_run_once(struct node *node);

struct load_progress {
    uint64_t done_bytes, total_bytes;
    uint32_t percent;
    int64_t left_s; /* -1: it is too early to tell */
};
struct load_progress node_load_progress(const struct node *node);
