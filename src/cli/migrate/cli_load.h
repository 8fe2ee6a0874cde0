/*
 * cli_load.h — keys into a cluster: many at a time over several connections, and each for certain.
 *
 * Whoever has a source gives one record after the other.  A request that got no answer, because its
 * connection or a leader was lost, is sent again; so each may be carried out twice, which does no
 * harm.  What does not fit into one request (a large collection) is put together under another name
 * in the same partition, and renamed.
 *
 * The same way back: cli_load_compare asks whether a key holds what the record says.
 *
 * Read next: cli_load_large.c, cli_import.c.
 */
#pragma once

#include "cli/cli_nodes.h"
#include "cli/migrate/cli_move.h"
#include "rdb/rdb_file.h"
#include "rdb/rdb_value.h"

enum { LOAD_LANES = 4, LOAD_REFUSALS_MAX = 8, LOAD_SAMPLE_BYTES = 48 };

/* Keys that were left behind for the same reason. */
struct load_refusal {
    char why[160];
    char key[LOAD_SAMPLE_BYTES * 4]; /* the first one, readable */
    uint64_t keys;
};

struct load_lane;

struct cli_load {
    struct cli_nodes *nodes; /* borrowed */
    enum cli_existing existing;
    bool is_mirror;          /* what has expired in the source goes here, too */
    struct load_lane *lanes; /* owned */
    uint32_t at;             /* the one that is being filled */
    struct cli_conn large;   /* for what does not fit into one request */
    struct buffer room;      /* scratch: strings that were compressed */
    struct buffer payload;   /* scratch */
    uint64_t written, kept;  /* keys; kept: they existed, and stay */
    uint64_t expired;        /* their time had come */
    uint64_t equal, missing, different, changed_expiry; /* compared */
    char example[LOAD_SAMPLE_BYTES * 4];                /* of the first that is not equal */
    struct load_refusal refusals[LOAD_REFUSALS_MAX];
    uint32_t refusals_count;
    struct buffer error; /* empty: it goes on */
};

void cli_load_init(struct cli_load *load, struct cli_nodes *nodes, enum cli_existing existing);
void cli_load_free(struct cli_load *load);
/* Each waits as long as too much is under way.  `position`: the source's, of this record.  False:
 * load->error says why nothing more can be written. */
MUST_USE bool cli_load_write(struct cli_load *load, const struct rdb_record *record,
                             uint64_t position);
/* Deletes the record's key. */
MUST_USE bool cli_load_delete(struct cli_load *load, const struct rdb_record *record);
MUST_USE bool cli_load_compare(struct cli_load *load, const struct rdb_record *record);
/* Waits until all is answered. */
MUST_USE bool cli_load_finish(struct cli_load *load);
/* The first that may not have been written; UINT64_MAX: all have. */
uint64_t cli_load_position(const struct cli_load *load);
/* Keys that were not taken, for whatever reasons. */
uint64_t cli_load_refused(const struct cli_load *load);
/* One more that cannot be taken. */
void cli_load_refuse(struct cli_load *load, struct slice why, struct slice key);

/* Whether an error would meet any other key as well: no memory, no permission. */
bool load_error_ends_all(struct slice error);

/* ── cli_load_large.c ────────────────────────────────────────────────────────────────────────── */

/* Whether the value is more than a RESTORE takes. */
bool load_is_large(const struct rdb_record *record);
MUST_USE bool load_large(struct cli_load *load, const struct rdb_record *record);
/* The command that counts the items of such a value, and how many it has. */
const char *load_count(const struct rdb_record *record, uint64_t *out_count);
/* Of a value that is no string: equal ones have the same, in whatever order they tell their items.
 * False: it cannot be read here. */
bool load_digest(struct slice form_and_value, uint64_t *out_digest);

/* ── cli_load_stream.c ───────────────────────────────────────────────────────────────────────── */

/* As load_digest, and how many entries there are. */
bool load_stream_digest(struct slice value, struct rdb_form form, uint64_t *out_digest,
                        uint64_t *out_length);
/* Makes the stream under this name; false: conn->error, or its last reply, says why not. */
MUST_USE bool load_stream_send(struct cli_conn *conn, struct slice name, struct slice value,
                               struct rdb_form form, enum rdb_result *out_read,
                               uint32_t *out_unanswered);

/* Readable, and cut if it is long. */
void load_show_key(struct slice key, char out[LOAD_SAMPLE_BYTES * 4]);
