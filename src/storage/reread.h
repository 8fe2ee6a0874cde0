/*
 * reread.h — one file of a running node, read from the disk itself and checked, a piece at a time.
 *
 * The caller sets the pace: each reread_step checks the piece that has arrived and starts at most
 * one operation, off the loop's thread.  Memory and the time of a step do not depend on the size of
 * a record.  Of a segment only the records are looked at that the caller knows to be there, so it
 * may be appended to meanwhile.  Whether the file still matters in the end is the caller's to say.
 *
 * Read next: repair/scrub/scrub.h.
 */
#pragma once

#include "base/buffer.h"
#include "io/io.h"
#include "storage/snapshot/snapshot_format.h"

enum { REREAD_NAME_BYTES = SNAPSHOT_NAME_BYTES_MAX, REREAD_PATH_BYTES = 4096 + REREAD_NAME_BYTES };

struct reread_file {
    enum reread_kind { REREAD_META, REREAD_LOG, REREAD_SNAPSHOT } kind;
    uint32_t group;      /* of a snapshot */
    uint64_t number;     /* which meta file, which segment; the index of a snapshot */
    uint64_t first, end; /* a segment holds the records [first, end) */
    uint64_t generation; /* a meta file is of this one, or of a later one */
};

enum reread_verdict {
    REREAD_PENDING,
    REREAD_GOOD,
    REREAD_DAMAGED, /* wrong, cut short, or the disk cannot read it */
    REREAD_MISSING,
    REREAD_FOREIGN, /* a sound meta file of another directory */
    REREAD_REFUSED, /* by the machine, which says nothing about the file: no descriptor is left */
};

struct reread {
    struct io *io;
    const char *dir;
    uint64_t identity;
    struct reread_file file;
    char path[REREAD_PATH_BYTES];

    struct io_file_op op; /* its events are owned by this struct */
    bool is_busy;         /* the caller clears it when the event comes */
    int descriptor;
    uint32_t failures; /* of reads, in a row */
    char *piece;       /* owned */
    uint64_t read_bytes;

    struct buffer window; /* read, and not checked yet */
    uint64_t checked_bytes;
    uint64_t sequence; /* of the next record */
    struct snapshot_decoder decoder;
    struct {
        uint64_t left, padding;
        uint32_t crc, wanted_crc;
    } body; /* of the record or block at `offset` */

    enum reread_verdict verdict;
    uint64_t offset;    /* of what is being checked, or is wrong */
    const char *detail; /* what is wrong */
};

/* `io`, `dir` and `identity` are set, and no file is under way. */
void reread_begin(struct reread *reread, const struct reread_file *file);
/* Not while busy.  Anything but PENDING: the file is closed, and another may begin. */
enum reread_verdict reread_step(struct reread *reread);
/* Not while busy.  Gives up the file that is under way, if any, and all memory. */
void reread_end(struct reread *reread);

void reread_name(const struct reread_file *file, char out[REREAD_NAME_BYTES]);
void reread_path(const char *dir, const struct reread_file *file, char out[REREAD_PATH_BYTES]);
