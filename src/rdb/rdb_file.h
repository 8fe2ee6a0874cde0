/*
 * rdb_file.h — the records of an RDB file (versions 1 to 12), one key after the other, and what it
 * takes to write one.
 *
 *   "REDIS0011"   then opcodes, some with values:
 *      fe   the keys that follow are of this database        fc fd   the next key expires then
 *      fa   a name and a text about the file                 f5 f7   functions, data of modules
 *      ff   the end; since version 5 a CRC-64 follows (0: there is none)
 *   anything below: the form of a value (rdb_value.h), its key, the value
 *
 * Values are passed over by their shape, whatever is in them: so those that nobody here understands
 * (modules, types to come) do not end the reading.  Nobody has to vouch for the bytes.
 *
 * Read next: rdb_value.h, cli/migrate/cli_import.c.
 */
#pragma once

#include "rdb/rdb_string.h"

#include <stdint.h>

enum { RDB_FILE_VERSION_MAX = 12 };

struct rdb_record {
    uint32_t database;
    uint64_t expire_ms; /* 0: none */
    struct slice key;   /* valid until the next call */
    unsigned char form; /* the value's first byte in a payload of RESTORE ... */
    struct slice value; /* ... and the others; borrowed from the file */
    struct slice bytes; /* all of the record */
};

struct rdb_file {
    struct slice bytes; /* all of it; borrowed */
    struct slice rest;
    uint32_t version;
    uint32_t database;
    uint32_t functions, modules; /* seen: there is no place for them */
    struct buffer room;          /* owned */
    const char *wrong;           /* after RDB_FILE_DAMAGED */
};

enum rdb_file_result { RDB_FILE_RECORD, RDB_FILE_END, RDB_FILE_DAMAGED };

/* False: file->wrong says why it is none that can be read. */
MUST_USE bool rdb_file_begin(struct rdb_file *file, struct slice bytes);
void rdb_file_free(struct rdb_file *file);
/* DAMAGED: what begins rdb_file_offset bytes from the beginning is damaged, or cut short. */
enum rdb_file_result rdb_file_next(struct rdb_file *file, struct rdb_record *out);
uint64_t rdb_file_offset(const struct rdb_file *file);
/* After END: whether the checksum is right, or left out. */
MUST_USE bool rdb_file_is_whole(const struct rdb_file *file);

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

void rdb_put_head(struct buffer *out);
void rdb_put_database(struct buffer *out, uint32_t database);
void rdb_put_expiry(struct buffer *out, uint64_t expire_ms);
/* `crc`: of all bytes before (crc64.h). */
void rdb_put_end(struct buffer *out, uint64_t crc);
