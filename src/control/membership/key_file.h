/*
 * key_file.h — the file `cluster-key`, in which a member keeps the cluster's key.
 *
 * The key has a file of its own so that no log, snapshot, backup or report ever holds it.  The file
 * names its cluster, so a node that founds another one does not take the key along.
 *
 *   0 u8 format (1)   1 u8 rank   2 16 bytes cluster id   18 32 bytes key   50 u32 CRC-32C
 */
#pragma once

#include "network/peer/peer_key.h"

struct io;

/* Returns false if the file is missing, damaged, or of another cluster. */
[[nodiscard]] bool key_file_read(struct io *io, const char *dir, const uint8_t cluster_id[16],
                                 struct peer_key *out);
/* Replaces the file atomically and durably.  Returns 0 or a negative errno. */
[[nodiscard]] int key_file_write(struct io *io, const char *dir, const uint8_t cluster_id[16],
                                 const struct peer_key *key);
