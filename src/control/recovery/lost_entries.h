/*
 * lost_entries.h — a running node forgets what it has heard of entries that no log has any more.
 *
 * After a recovery that loses writes, their indexes are used again.  A node that remembered them
 * would wait for entries that do not come, and take new messages for delivered ones.
 *
 * Read next: power_loss.h, quorum_loss.h.
 */
#pragma once

#include <stdint.h>

struct cluster;
struct replica;

/* The replica's group goes on in `term`, with a log that ends at `last_index`. */
void lost_entries_forget(const struct cluster *cluster, struct replica *replica, uint64_t term,
                         uint64_t last_index);
