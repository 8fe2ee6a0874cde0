/*
 * increment.h — the bytes of an increment: a stretch of the stream of changes, as an append-only
 * file of Redis.  Redis passes over the lines that begin with #.
 *
 *   #minidb changes 1 POSITION       the commits after this position follow
 *   #TS:SECONDS                      before a record of another second
 *   #K STAMP TIME_MS BYTES CRC       a record of kind K, then BYTES of commands
 *
 * A heartbeat has no commands, but may have notes in their place: texts, each of a kind N.
 *
 *   #N+PIECE                         more of this line follows
 *   #N PIECE                         the end of a line
 *
 * A record's CRC-32C covers the file from its start to the record's end, without the CRCs and their
 * line ends.  So a file that is cut anywhere is good up to its last whole record.
 */
#pragma once

#include "base/buffer.h"
#include "base/position.h"

enum increment_kind {
    INCREMENT_COMMIT = 'C',
    INCREMENT_HEARTBEAT = 'H', /* no commit is missing up to its time */
    INCREMENT_MARK = 'M',      /* the first record: it repeats the last time of the file before */
    INCREMENT_GAP = 'G',       /* the first record instead, if the stream began anew */
    INCREMENT_END = 'E',       /* the last record of a finished file */
};

struct increment_record {
    enum increment_kind kind;
    uint64_t stamp, time_ms;
    struct slice commands; /* or notes */
};

/* What a reader or a writer knows after the last record. */
struct increment_state {
    struct position position;
    uint64_t time_ms;
    uint32_t crc;
};

/* Begins a file at the state's position and time. */
void increment_put_head(struct buffer *out, struct increment_state *state, bool is_gap);
/* is_transaction: the commands get MULTI and EXEC around them. */
void increment_put(struct buffer *out, struct increment_state *state,
                   const struct increment_record *record, bool is_transaction);

enum increment_result { INCREMENT_GOOD, INCREMENT_CUT_SHORT, INCREMENT_DAMAGED };

struct increment_reader {
    struct slice rest; /* after the last good record */
    struct increment_state state;
};

enum increment_result increment_take_head(struct increment_reader *reader, struct slice bytes,
                                          struct increment_record *out_first);
enum increment_result increment_take(struct increment_reader *reader, struct increment_record *out);

/* `text` is whole lines. */
void increment_note_put(struct buffer *out, char kind, struct slice text);
/* Appends the next note to `text`.  False with an empty *rest: there are no more; else they are
 * malformed. */
MUST_USE bool increment_note_next(struct slice *rest, char *out_kind, struct buffer *text);

/* Zeroed it is empty. */
struct increment_command {
    struct slice *argv; /* owned; the arguments are borrowed */
    uint32_t argc, capacity;
};

/* Takes the next command of a record, but for MULTI and EXEC.  False with an empty *rest: there
 * are no more; else they are malformed. */
MUST_USE bool increment_command_next(struct slice *rest, struct increment_command *command);
void increment_command_free(struct increment_command *command);
