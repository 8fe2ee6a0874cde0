/*
 * increment_format.h — the file format of an increment, which holds a section of the change stream
 * for a continuous backup.  It is a valid Redis append-only file, because Redis skips lines that
 * begin with #.
 *
 *   #minidb changes 1 POSITION       the commits after this position follow
 *   #TS:SECONDS                      precedes a record of another second
 *   #K STAMP TIME_MS BYTES CRC       a record of kind K, then BYTES of commands
 *
 * A heartbeat has no commands, but may have notes in their place.  A note is a text of a kind N,
 * such as the list of users, and its lines are split into chunks:
 *
 *   #N+CHUNK                         more of this line follows
 *   #N CHUNK                         the end of a line
 *
 * A record's CRC-32C covers the file from its start to the record's end, without the CRCs and their
 * line ends.  So a file that is truncated anywhere is valid up to its last whole record.
 */
#pragma once

#include "base/buffer.h"
#include "base/change_stream_position.h"

enum increment_kind {
    INCREMENT_COMMIT = 'C',
    /* A heartbeat confirms that no commit up to its time is missing. */
    INCREMENT_HEARTBEAT = 'H',
    /* The first record of a file, which repeats the last time of the previous file. */
    INCREMENT_MARK = 'M',
    /* The first record of a file if changes were missed and the stream was restarted. */
    INCREMENT_GAP = 'G',
    /* The last record of a finished file. */
    INCREMENT_END = 'E',
};

struct increment_record {
    enum increment_kind kind;
    uint64_t stamp, time_ms;
    /* The commands of a commit in RESP or, in a heartbeat, any attached texts (notes), such as
     * changed users or settings. */
    struct slice commands;
};

/* The position, time and running checksum after the last record that was read or written. */
struct increment_state {
    struct position position;
    uint64_t time_ms;
    uint32_t crc;
};

/* Appends the header and first record of a new increment file, which starts at the position and
 * time in `state`. */
void increment_put_head(struct buffer *out, struct increment_state *state, bool is_gap);
/* Appends a record and advances `state`.  If `is_transaction` is set, the commands are wrapped in
 * MULTI and EXEC. */
void increment_put(struct buffer *out, struct increment_state *state,
                   const struct increment_record *record, bool is_transaction);

enum increment_result { INCREMENT_GOOD, INCREMENT_CUT_SHORT, INCREMENT_DAMAGED };

struct increment_reader {
    /* The bytes of the file after the last valid record. */
    struct slice rest;
    struct increment_state state;
};

enum increment_result increment_take_head(struct increment_reader *reader, struct slice bytes,
                                          struct increment_record *out_first);
enum increment_result increment_take(struct increment_reader *reader, struct increment_record *out);

/* Appends `text`, such as the list of users, as an attachment (note) of the given kind for a
 * heartbeat record.  It must consist of whole lines. */
void increment_note_put(struct buffer *out, char kind, struct slice text);
/* Appends the next text attached to a heartbeat record (a note, such as the list of users) to
 * `text`.  Returns false if there are no more notes, in which case *rest is empty, or if they are
 * malformed. */
[[nodiscard]] bool increment_note_next(struct slice *rest, char *out_kind, struct buffer *text);

/* A command parsed from an increment file.  A zeroed struct is valid and empty. */
struct increment_command {
    /* The array is owned by this struct, but the arguments point into the parsed bytes. */
    struct slice *argv;
    uint32_t argc, capacity;
};

/* Parses the next command of a commit, skipping MULTI and EXEC.  Returns false if there are no more
 * commands, in which case *rest is empty, or if they are malformed. */
[[nodiscard]] bool increment_command_next(struct slice *rest, struct increment_command *command);
void increment_command_free(struct increment_command *command);
