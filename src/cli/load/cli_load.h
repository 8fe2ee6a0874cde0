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

#include "cli/cli_move.h"
#include "cli/cli_nodes.h"
#include "rdb/rdb_convert.h"
#include "rdb/rdb_file.h"
#include "types/generic/values.h"

enum {
    LOAD_LANES = 4,
    LOAD_REFUSALS_MAX = 8,
    LOAD_SAMPLE_BYTES = 48,
    /* So many keys that differ are named. */
    LOAD_LISTED_MAX = 1000,
    LOAD_SLACK_MS =
        2000,            /* clocks differ, and a running Redis may say only how much time is left */
    LOAD_ROOM_MS = 5000, /* a leader keeps room for others while its data has just grown */
    LOAD_DUMP_BYTES_MAX = 32 << 20, /* DUMP of more would hold a node up, or be refused */
};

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
    bool is_mirror; /* what has expired in the source goes here, too */
    bool is_live;   /* the source may change: also keys without an expiry are asked for theirs */
    struct load_lane *lanes; /* owned */
    uint32_t at;             /* the one that is being filled */
    struct cli_conn large;   /* for what does not fit into one request, and load_ask */
    struct buffer room;      /* scratch: strings that were compressed */
    struct buffer payload;   /* scratch */
    uint64_t written, kept;  /* keys; kept: they existed, and stay */
    uint64_t expired;        /* their time had come */
    uint64_t equal, missing, different, changed_expiry; /* compared */
    uint64_t surplus;                    /* likewise: the source does not have them */
    char example[LOAD_SAMPLE_BYTES * 4]; /* of the first that is not equal */
    /* This has a line for each of the first keys that count as `different`.  It is owned. */
    struct buffer different_lines;
    /* Hears of each key that is not equal.  True: it is not to be counted.  NULL: all are. */
    bool (*on_mismatch)(void *context, uint32_t database, struct slice key, bool is_surplus);
    void *context;
    struct load_refusal refusals[LOAD_REFUSALS_MAX];
    uint32_t refusals_count;
    struct rdb_tally module_keys; /* left behind, too, which --skip-module-data allows */
    bool knows_dialect;
    const struct rdb_dialect *dialect; /* of the target; NULL: it is a minidb, or does not say */
    struct buffer converted, expanded; /* scratch */
    struct rdb_tally lost_expiries;    /* hashes whose fields cannot expire there */
    struct buffer *error;              /* borrowed; empty: it goes on */
};

void cli_load_init(struct cli_load *load, struct cli_nodes *nodes, enum cli_existing existing,
                   struct buffer *error);
void cli_load_free(struct cli_load *load);
/* Each waits as long as too much is under way.  `position`: the source's, of this record.  False:
 * load->error says why nothing more can be written. */
MUST_USE bool cli_load_write(struct cli_load *load, const struct rdb_record *record,
                             uint64_t position);
/* Deletes the record's key. */
MUST_USE bool cli_load_delete(struct cli_load *load, const struct rdb_record *record);
MUST_USE bool cli_load_compare(struct cli_load *load, const struct rdb_record *record);
/* The source does not have this key. */
MUST_USE bool cli_load_compare_absent(struct cli_load *load, uint32_t database, struct slice key);
/* Waits until all is answered. */
MUST_USE bool cli_load_finish(struct cli_load *load);
/* The first that may not have been written; UINT64_MAX: all have. */
uint64_t cli_load_position(const struct cli_load *load);
/* Keys that were not taken, but for those of modules. */
uint64_t cli_load_refused(const struct cli_load *load);
/* One more that cannot be taken. */
void cli_load_refuse(struct cli_load *load, struct slice why, struct slice key);
/* So many that an earlier run could not take. */
void cli_load_refuse_earlier(struct cli_load *load, uint64_t keys);
/* One more that is not equal; `counter`: in which way.  `is_due`: an expiry may be the cause. */
void load_differs(struct cli_load *load, uint64_t *counter, uint32_t database, struct slice key,
                  bool is_due);

/* Why it cannot be taken, whatever is in its value; NULL: it may be. */
const char *load_unfit(const struct rdb_record *record);
/* Form and value out of what DUMP answers; they may lie in `room`.  False: it is damaged. */
MUST_USE bool load_take_payload(struct slice payload, struct rdb_record *record,
                                struct buffer *room);
/* The reverse, in `room`. */
struct slice load_payload(const struct rdb_record *record, struct buffer *room);
/* Whether what expires then may be gone, here or in the source.  0: never. */
static inline bool load_is_due(uint64_t expire_ms)
{
    return expire_ms != 0 && expire_ms <= cli_wall_ms() + LOAD_SLACK_MS;
}
bool load_expiry_is(uint64_t expected_ms, uint64_t found_ms);
/* Whether an error would meet any other key as well: no memory, no permission. */
bool load_error_ends_all(struct slice error);

/* ── cli_load_large.c ────────────────────────────────────────────────────────────────────────── */

/* One request by itself, which does no harm when it is repeated.  The reply may be an error that
 * does not pass; NULL: load->error. */
const struct cli_reply *load_ask(struct cli_load *load, uint32_t database, const struct slice *args,
                                 uint32_t count);
MUST_USE enum rdb_result load_form(const struct rdb_record *record, struct rdb_form *out);
/* Whether the value is more than a RESTORE takes. */
bool load_is_large(const struct rdb_record *record);
/* Writes the commands that make the value, without its expiry, under the emitter's key. */
MUST_USE enum rdb_result load_emit(const struct rdb_record *record, struct emitter *emitter);
MUST_USE bool load_large(struct cli_load *load, const struct rdb_record *record);

/* ── cli_load_convert.c ──────────────────────────────────────────────────────────────────────── */

enum load_conversion {
    LOAD_FITS,
    LOAD_WITHOUT_EXPIRIES, /* of its fields */
    LOAD_EXPIRED,          /* all its fields have */
    LOAD_NO_SUCH_TYPE,     /* in that dialect */
    LOAD_UNREADABLE,
};

/* Gives the record a value that such a server reads, in `room`.  With the last three results the
 * record stays as it is. */
enum load_conversion load_convert(const struct rdb_dialect *dialect, struct rdb_record *record,
                                  struct buffer *room);
/* The same for the target, which is asked for its version when that first matters. */
enum load_conversion load_convert_for_target(struct cli_load *load, struct rdb_record *record);

/* ── cli_load_compare.c ──────────────────────────────────────────────────────────────────────── */

/* Of a value that is no string, without the fields that expire by after_ms.  False: it cannot be
 * read here. */
MUST_USE bool load_digest(const struct rdb_record *record, uint64_t after_ms,
                          struct rdb_digest *out);
/* As cli_load_compare, whatever its size. */
MUST_USE bool load_compare_large(struct cli_load *load, const struct rdb_record *record);

/* Readable, and cut if it is long. */
void load_show_key(struct slice key, char out[LOAD_SAMPLE_BYTES * 4]);
