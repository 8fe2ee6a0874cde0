/*
 * cli_saved_nodes.h — saves a cluster's node addresses in a file, so that a service can start even
 * if the node named on its command line is down.
 *
 * The first line is the address that was named, and the other lines are the members.  The file is
 * used only if the same address is named again, so an operator who names another cluster never gets
 * the old one.  An address may have passed to another cluster meanwhile; cli_source_guard.h detects
 * that.
 */
#pragma once

#include "cli/cli_node_pool.h"

struct cli_saved_nodes {
    /* The directory and name of the file, not owned by this struct.  If `dir` is NULL, no addresses
     * are saved. */
    const char *dir, *file;
    char named[CLIENT_HOST_BYTES_MAX + 16];
    /* The last write of the file has failed, and a warning has been printed. */
    bool is_failing;
};

/* Connects `conn` to its own address or, if that is unreachable, to a node from the saved file.
 * After a refused login no other node is tried. */
[[nodiscard]] bool cli_saved_nodes_open(struct cli_saved_nodes *saved_nodes, struct cli_conn *conn,
                                        struct buffer *error);
/* If `nodes` was initialised through a fallback node, adds the address that the user named and the
 * addresses in the saved file. */
void cli_saved_nodes_recall(const struct cli_saved_nodes *saved_nodes, struct cli_node_pool *nodes);
/* Saves the addresses in `nodes` to the file.  The caller must have verified that they belong to
 * the right cluster. */
void cli_saved_nodes_save(struct cli_saved_nodes *saved_nodes, const struct cli_node_pool *nodes);
