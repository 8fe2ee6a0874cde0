/*
 * cli_source_servers.h — connects to and checks the running servers whose keys are imported: a
 * single server, or the masters of a Redis Cluster.
 *
 * An error or a doubtful state is never mistaken for data.  A server that is loading, a replica
 * without its master, a server that has restarted, and a cluster whose slots are moving would all
 * report existing keys as missing.  If a server's clock is behind ours, its live keys would seem to
 * have expired.
 *
 * Read next: cli_redis_import_state.h.
 */
#pragma once

#include "base/limits.h"
#include "cli/import/cli_import.h"

struct source {
    /* The import that this source belongs to, whose `error` receives all failures. */
    struct import *import;
    struct cli_conn conn;
    char name[CLIENT_HOST_BYTES_MAX + 16];
    /* The server's latest reply to INFO, followed by a NUL. */
    struct buffer info;
    /* A hash of the server's run_id, by which a restart is detected. */
    uint64_t run;
    /* A hash of the server's node name and slots, or 0 if it is not read as part of a Redis
     * Cluster. */
    uint64_t slots;
    uint32_t slots_count;
    uint8_t slot_bits[SLOTS_COUNT / 8];
    /* Whether the server has PEXPIRETIME, as Redis does since 7.0.  Otherwise PTTL is used. */
    bool says_when;
};

struct sources {
    /* The source servers, in an array owned by this struct.  The masters of a cluster are sorted by
     * name. */
    struct source *all;
    uint32_t count;
};

/* Initialises a connection to a node of the source, with the source's login and TLS settings. */
void source_conn_init(struct cli_conn *conn, const struct cli_move_options *options,
                      const struct client_node *node);
/* Connects to the server at import->from or, for a Redis Cluster, to all its masters.  The caller
 * must call sources_free even after a failure. */
[[nodiscard]] bool sources_open(struct sources *sources, struct import *import);
void sources_free(struct sources *sources);
/* Returns a hash that stays the same as long as the sources are the same processes with the same
 * slots. */
uint64_t sources_stamp(const struct sources *sources);

/* Sets the import's error to `why`, prefixed with the source server's address.  Always returns
 * false. */
bool source_fail(struct source *source, struct slice why);
/* Reconnects if the server has closed the connection, as a server with an idle `timeout` does. */
[[nodiscard]] bool source_ready(struct source *source);
/* These send a command, given as space-separated text or as an array, and return the reply, which
 * may be an error.  They return NULL, with import->error set, if the connection fails. */
const struct cli_reply *source_try(struct source *source, const char *words);
const struct cli_reply *source_try_args(struct source *source, const struct slice *args,
                                        uint32_t count);
/* Sends a command to the source and returns its reply.  An error reply or a failed connection sets
 * import->error and returns NULL. */
const struct cli_reply *source_ask(struct source *source, const struct slice *args, uint32_t count);
[[nodiscard]] bool source_select(struct source *source, uint32_t database);
/* Tries to select a database on the source.  If the server lacks or forbids that database, it stays
 * unselected, which is not a failure. */
[[nodiscard]] bool source_try_select(struct source *source, uint32_t database);

/* Refreshes source->info, and checks that the server's replies can still be trusted: for example,
 * that it has not restarted or lost its master. */
[[nodiscard]] bool source_check(struct source *source);
/* Returns a field of the server's latest INFO, or an empty slice if there is no such field. */
struct slice source_field(const struct source *source, const char *name);
/* Advances *database to the first database at or after it that has keys according to INFO.  Returns
 * false if there is none. */
bool source_database(const struct source *source, uint32_t *database, uint64_t *out_keys);
/* Returns the number of keys without an expiry in a database, according to the latest INFO. */
uint64_t source_lasting_keys(const struct source *source, uint32_t database);
/* Returns false if the key's slot belongs to another master of the source's Redis Cluster. */
bool source_has_slot(const struct source *source, struct slice key);
/* Adds the source's function libraries to those to be imported (import->catalog). */
[[nodiscard]] bool source_note_functions(struct source *source);
