/*
 * cli_load.h — the bulk loader: writes keys into a cluster reliably, pipelined over several
 * connections ("lanes").
 *
 * The caller passes in one record after another.  A request that got no reply, because its
 * connection or a leader was lost, is sent again.  So a request may run twice, which does no harm.
 * A value that does not fit into one request, such as a large collection, is built under a
 * temporary name in the same partition, and then renamed.
 *
 * The loader also verifies: cli_load_compare checks that a key in the cluster holds the record's
 * value.
 *
 * Read next: cli_load_large_values.c, cli_import.c.
 */
#pragma once

#include "cli/cli_backup_import_options.h"
#include "cli/cli_node_pool.h"
#include "rdb/rdb_convert_for_version.h"
#include "rdb/rdb_file.h"
#include "types/generic/value_dispatch.h"

enum {
    LOAD_LANES = 4,
    LOAD_REFUSALS_MAX = 8,
    LOAD_SAMPLE_BYTES = 48,
    /* The maximum number of differing keys that are listed by name. */
    LOAD_LISTED_MAX = 1000,
    /* The tolerance when comparing expiry times.  Clocks differ, and a running Redis may report
     * only the remaining time. */
    LOAD_SLACK_MS = 2000,
    /* How long to retry a write that is refused for lack of memory.  A leader briefly reserves
     * memory for others after its data has grown. */
    LOAD_ROOM_MS = 5000,
    /* Larger values are not compared with DUMP, which would stall the node or be refused. */
    LOAD_DUMP_BYTES_MAX = 32 << 20,
};

/* A count of the keys that could not be loaded for the same reason. */
struct load_refusal {
    char why[160];
    /* The name of the first key that was refused for this reason, quoted for printing. */
    char key[LOAD_SAMPLE_BYTES * 4];
    uint64_t keys;
};

struct load_lane;

struct cli_load {
    struct cli_node_pool *nodes;
    enum cli_existing existing;
    /* The cluster mirrors the source, so a key that has expired in the source is deleted in the
     * cluster too. */
    bool is_mirror;
    /* The source may still change, so a comparison also checks the expiry of keys that have none in
     * the source. */
    bool is_live;
    /* The LOAD_LANES pipelined connections, in an array owned by this struct. */
    struct load_lane *lanes;
    /* The index in `lanes` of the connection to which requests are currently added. */
    uint32_t at;
    /* The highest database that the lanes' nodes are known to have, or 0 if only low ones were
     * used. */
    uint32_t highest;
    /* The number of databases that the target had when it was last asked, or 0 before that. */
    uint32_t databases;
    /* The source's number of databases if the target is to get it (--with-settings), or 0. */
    uint32_t source_databases;
    /* A separate connection for values that do not fit into one request, and for load_ask. */
    struct cli_conn large;
    /* A scratch buffer for decompressed strings. */
    struct buffer room;
    /* A scratch buffer for the payload of RESTORE. */
    struct buffer payload;
    /* The number of keys written, and the number left unchanged because they already existed. */
    uint64_t written, kept;
    /* The number of keys that were not written because they had expired. */
    uint64_t expired;
    /* The number of compared keys with each result. */
    uint64_t equal, missing, different, changed_expiry;
    /* The number of compared keys that the cluster has but the source does not. */
    uint64_t surplus;
    /* The name of the first key that was not equal, quoted for printing. */
    char example[LOAD_SAMPLE_BYTES * 4];
    /* One output line for each of the first LOAD_LISTED_MAX keys that count as `different`.  The
     * buffer is owned by this struct. */
    struct buffer different_lines;
    /* If not NULL, this is called for each compared key that is not equal.  It returns true if the
     * mismatch should not be counted. */
    bool (*on_mismatch)(void *context, uint32_t database, struct slice key, bool is_surplus);
    void *context;
    struct load_refusal refusals[LOAD_REFUSALS_MAX];
    uint32_t refusals_count;
    /* The keys of unknown modules, which are not loaded.  With --skip-module-data that is not an
     * error. */
    struct rdb_tally module_keys;
    bool knows_dialect;
    /* The RDB dialect of the target server, or NULL if the target is minidb or does not report its
     * version. */
    const struct rdb_dialect *dialect;
    /* Scratch buffers for a value converted to the target's RDB dialect, and for a plain copy of a
     * hash whose field names the RDB file shares among hashes (a template). */
    struct buffer converted, expanded;
    /* The hashes that were loaded without their fields' expiry times, which the target does not
     * support. */
    struct rdb_tally lost_expiries;
    /* The caller's error buffer.  Loading continues as long as it is empty. */
    struct buffer *error;
};

void cli_load_init(struct cli_load *load, struct cli_node_pool *nodes, enum cli_existing existing,
                   struct buffer *error);
void cli_load_free(struct cli_load *load);
/* Queues a record for writing, and blocks while too many requests are in flight.  `position` is the
 * record's place in the source.  Returns false, with load->error set, if loading cannot
 * continue. */
[[nodiscard]] bool cli_load_write(struct cli_load *load, const struct rdb_record *record,
                                  uint64_t position);
/* Queues the deletion of the record's key in the cluster. */
[[nodiscard]] bool cli_load_delete(struct cli_load *load, const struct rdb_record *record);
[[nodiscard]] bool cli_load_compare(struct cli_load *load, const struct rdb_record *record);
/* Queues a check that the cluster does not have `key`, which the source lacks. */
[[nodiscard]] bool cli_load_compare_absent(struct cli_load *load, uint32_t database,
                                           struct slice key);
/* Asks the target for its number of databases.  Returns 0 with the reason in load->error. */
uint32_t cli_load_databases(struct cli_load *load);
/* Waits for the replies to all queued requests.  Returns false if load->error is set. */
[[nodiscard]] bool cli_load_finish(struct cli_load *load);
/* Returns the source position of the first record whose write is still unacknowledged, or
 * UINT64_MAX if there is none. */
uint64_t cli_load_position(const struct cli_load *load);
/* Returns the number of keys that could not be loaded, not counting the keys of modules. */
uint64_t cli_load_refused(const struct cli_load *load);
/* Records that `key` cannot be loaded, for the reason `why`. */
void cli_load_refuse(struct cli_load *load, struct slice why, struct slice key);
/* Records the number of keys that an earlier, interrupted run could not load. */
void cli_load_refuse_earlier(struct cli_load *load, uint64_t keys);
/* Counts a compared key that is not equal in `counter`, the field of `load` for that kind of
 * mismatch.  It is not counted if `is_due` says that its expiry may be the cause. */
void load_differs(struct cli_load *load, uint64_t *counter, uint32_t database, struct slice key,
                  bool is_due);

/* Returns the reason why a record cannot be loaded regardless of its value's contents, such as an
 * unknown type, or NULL. */
const char *load_unfit(const struct rdb_record *record);
/* Parses a DUMP payload into the record's RDB type (`form`) and value, which may point into `room`.
 * Returns false if the payload is damaged. */
[[nodiscard]] bool load_take_payload(struct slice payload, struct rdb_record *record,
                                     struct buffer *room);
/* Builds the RESTORE payload of a record in `room`, and returns it. */
struct slice load_payload(const struct rdb_record *record, struct buffer *room);
/* Returns true if a key with this expiry time may already be gone, in the cluster or in the source.
 * 0 means no expiry. */
static inline bool load_may_have_expired(uint64_t expire_ms)
{
    return expire_ms != 0 && expire_ms <= cli_wall_ms() + LOAD_SLACK_MS;
}
bool load_expiry_is(uint64_t expected_ms, uint64_t found_ms);
/* Returns true if an error reply would apply to every other key too, such as a lack of memory or of
 * permission. */
bool load_error_ends_all(struct slice error);

/* ── cli_load_large_values.c ─────────────────────────────────────────────────────────────────── */

/* Sends a single idempotent command and returns its reply, retrying after transient errors.  The
 * reply may be a permanent error.  Returns NULL with the reason in load->error. */
const struct cli_reply *load_ask(struct cli_load *load, uint32_t database, const struct slice *args,
                                 uint32_t count);
/* Selects the database on an open connection that awaits no reply.  Returns false with the reason
 * in conn->error. */
[[nodiscard]] bool load_conn_select(struct cli_conn *conn, uint32_t database);
[[nodiscard]] enum rdb_result load_form(const struct rdb_record *record, struct rdb_form *out);
/* Returns true if the record's value is too large to be written with a single RESTORE. */
bool load_is_large(const struct rdb_record *record);
/* Emits the commands that rebuild the record's value, without its expiry, under the emitter's
 * key. */
[[nodiscard]] enum rdb_result load_emit(const struct rdb_record *record, struct emitter *emitter);
[[nodiscard]] bool load_large(struct cli_load *load, const struct rdb_record *record);

/* ── cli_load_convert.c ──────────────────────────────────────────────────────────────────────── */

enum load_conversion {
    LOAD_FITS,
    /* The value was converted, but has lost the expiry times of its fields. */
    LOAD_WITHOUT_EXPIRIES,
    /* All fields of the value have expired. */
    LOAD_EXPIRED,
    /* The target's RDB dialect does not have the value's type. */
    LOAD_NO_SUCH_TYPE,
    LOAD_UNREADABLE,
};

/* Re-encodes the record's value, in `room`, so that a server with this RDB dialect can read it.
 * The record is unchanged after LOAD_EXPIRED, LOAD_NO_SUCH_TYPE or LOAD_UNREADABLE. */
enum load_conversion load_convert(const struct rdb_dialect *dialect, struct rdb_record *record,
                                  struct buffer *room);
/* Calls load_convert with the RDB dialect of the target server, whose version is queried when it
 * first matters. */
enum load_conversion load_convert_for_target(struct cli_load *load, struct rdb_record *record);

/* ── cli_load_compare.c ──────────────────────────────────────────────────────────────────────── */

/* Computes a digest of a non-string value, leaving out the fields that expire by `after_ms`.
 * Returns false if the value cannot be parsed. */
[[nodiscard]] bool load_digest(const struct rdb_record *record, uint64_t after_ms,
                               struct rdb_digest *out);
/* Compares a record with the cluster's key, like cli_load_compare, but works for values that are
 * too large for DUMP. */
[[nodiscard]] bool load_compare_large(struct cli_load *load, const struct rdb_record *record);

/* Writes `key` to `out` for printing: quoted, escaped, and truncated if it is long. */
void load_show_key(struct slice key, char out[LOAD_SAMPLE_BYTES * 4]);
