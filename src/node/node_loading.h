/*
 * node_loading.h — loads the data at startup in the background, so that the node can answer clients
 * meanwhile.
 *
 * A separate thread loads the data (recovery.h) into a separate store.  Meanwhile the event loop
 * runs with the node's own store, which is empty and logs nowhere.  A request for data gets the
 * error LOADING, as from Redis, and INFO and the metrics port show the progress.  The loaded store
 * then becomes the node's, between two turns of the loop.
 *
 * Most starts are quick.  So clients are first kept waiting for LOADING_HOLD_MS, and get the
 * error only if loading takes longer.
 *
 * Nothing is written before all data is loaded, so a stop before that ends the process at once.
 * The simulator has no threads; there a node loads within node_start.
 *
 * Read next: node_start.c, recovery_internal.h (how several threads share the work).
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct node;

enum { LOADING_HOLD_MS = 500 };

struct loading;

/* Listens for clients, and starts loading the data on another thread.  On failure returns a
 * negative value, with the reason in `error`. */
[[nodiscard]] int node_load_begin(struct node *node, char *error, size_t error_size);
/* Runs one turn of the event loop while node->loading is set, and starts serving once the data is
 * loaded.  On failure returns a negative value, with the reason in node->error. */
[[nodiscard]] int node_load_run_once(struct node *node);

struct load_progress {
    uint64_t done_bytes, total_bytes;
    uint32_t percent;
    /* The estimated seconds until loading ends, or -1 if it is too early to tell. */
    int64_t left_s;
};
struct load_progress node_load_progress(const struct node *node);
