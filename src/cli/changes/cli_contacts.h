/*
 * cli_contacts.h — a file with a cluster's nodes, by which a service starts while the node that its
 * command line names is dead.
 *
 * The first line is the address that was named, and the others are the members.  The file counts
 * only for the same name, so an operator who names another cluster never gets the old one.  An
 * address may have passed to another cluster meanwhile; cli_guard.h notices that.
 */
#pragma once

#include "cli/cli_nodes.h"

struct cli_contacts {
    /* These are borrowed.  Without a directory nothing is kept. */
    const char *dir, *file;
    char named[CLIENT_HOST_BYTES_MAX + 16];
    /* The last write has failed, and that has been said. */
    bool is_failing;
};

/* Opens `conn`, at a node of the file if its own cannot be reached.  A refused login is final. */
MUST_USE bool cli_contacts_open(struct cli_contacts *contacts, struct cli_conn *conn,
                                struct buffer *error);
/* If `nodes` began with another node than the named one, it learns that and those of the file. */
void cli_contacts_recall(const struct cli_contacts *contacts, struct cli_nodes *nodes);
/* Brings the file up to date.  The caller knows that the nodes belong to the right cluster. */
void cli_contacts_save(struct cli_contacts *contacts, const struct cli_nodes *nodes);
