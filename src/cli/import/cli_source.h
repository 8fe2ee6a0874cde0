/*
 * cli_source.h — the running servers whose keys are imported: one, or the masters of a Redis
 * Cluster.
 *
 * An error or a doubtful state is never taken for data.  A server that is loading, a replica
 * without its master, one that has restarted, and a cluster whose slots move would all answer that
 * a key is not there.  Of one whose clock is behind ours, living keys would seem to have expired.
 *
 * Read next: cli_redis.h.
 */
#pragma once

#include "base/limits.h"
#include "cli/import/cli_import.h"

struct source {
    struct import *import; /* borrowed; gets the errors */
    struct cli_conn conn;
    char name[CLIENT_HOST_BYTES_MAX + 16];
    struct buffer info; /* what INFO said last, with a NUL behind it */
    uint64_t run;       /* of its run_id */
    uint64_t slots;     /* of those that it has; 0: it is no part of a cluster */
    uint32_t slots_count;
    uint8_t slot_bits[SLOTS_COUNT / 8];
    bool says_when; /* PEXPIRETIME: since 7.0.  Else PTTL says how long */
};

struct sources {
    struct source *all; /* owned; a cluster's in the order of their names */
    uint32_t count;
};

/* Prepares a connection to a node of the source, with its login and TLS. */
void source_conn_init(struct cli_conn *conn, const struct cli_move_options *options,
                      const struct client_node *node);
/* Those that import->from stands for.  They are to be freed in any case. */
MUST_USE bool sources_open(struct sources *sources, struct import *import);
void sources_free(struct sources *sources);
/* The same as long as they are the same processes with the same slots. */
uint64_t sources_stamp(const struct sources *sources);

/* Says which server it was.  Returns false. */
bool source_fail(struct source *source, struct slice why);
/* Connects again if it has closed the connection, as one with a `timeout` does. */
MUST_USE bool source_ready(struct source *source);
/* The reply, perhaps an error; NULL: import->error.  The words have spaces between them. */
const struct cli_reply *source_try(struct source *source, const char *words);
const struct cli_reply *source_try_args(struct source *source, const struct slice *args,
                                        uint32_t count);
/* The same, and an error is import->error. */
const struct cli_reply *source_ask(struct source *source, const struct slice *args, uint32_t count);
MUST_USE bool source_select(struct source *source, uint32_t database);
/* The same.  A database that it does not have, or forbids, is no failure, and is not selected. */
MUST_USE bool source_try_select(struct source *source, uint32_t database);

/* Asks for source->info again, and whether the server can still be believed. */
MUST_USE bool source_check(struct source *source);
/* A field of that; empty: there is none. */
struct slice source_field(const struct source *source, const char *name);
/* The first database from *database on that has keys; false: there is none. */
bool source_database(const struct source *source, uint32_t *database, uint64_t *out_keys);
/* So many keys of a database have no expiry. */
uint64_t source_lasting_keys(const struct source *source, uint32_t database);
/* False: the key belongs to another master of its cluster. */
bool source_has_slot(const struct source *source, struct slice key);
/* Notes its libraries of functions in the import. */
MUST_USE bool source_note_functions(struct source *source);
