/*
 * rdb_file.h — the records of an RDB file (Redis's versions 1 to 15, Valkey's 80), one key after
 * the other, and what it takes to write one.
 *
 *   "REDIS0011" or "VALKEY080", then opcodes, some with values:
 *      fe   the keys that follow are of this database        fc fd   the next key expires then
 *      fa   a name and a text about the file                 f5 f7   functions, data of modules
 *      f3   Redis: what modules keep about the next key; Valkey: slots that are arriving
 *      f2   names that hashes share (rdb_template.h)
 *      ff   the end; since version 5 a CRC-64 follows (0: there is none)
 *   anything below: the form of a value (rdb_value.h), its key, the value
 *
 * Values are passed over by their shape, whatever is in them: so those that nobody here understands
 * (modules, arrays) do not end the reading.  A later version is read if its records are known.
 * Nobody has to vouch for the bytes.
 *
 * Read next: rdb_value.h, cli/import/cli_import.c.
 */
#pragma once

#include "base/limits.h"
#include "rdb/rdb_dialect.h"
#include "rdb/rdb_string.h"
#include "rdb/rdb_template.h"

#include <stdint.h>

enum { RDB_FILE_VERSION_MAX = 15, RDB_FILE_VALKEY_VERSION = 80 };

struct rdb_record {
    uint32_t database;
    uint64_t expire_ms; /* 0: none */
    struct slice key;   /* valid until the next call */
    unsigned char form; /* the value's first byte in a payload of RESTORE ... */
    struct slice
        value; /* ... and the others; borrowed from the file, but with a template as the key */
    struct slice bytes; /* all of the record */
    const char *unfit;  /* why it must not be taken for what its form says; NULL: it may */
};

struct rdb_file {
    struct slice bytes; /* all of it; borrowed */
    struct slice rest;
    uint32_t version;
    uint32_t database;
    bool is_valkey;
    bool is_newer; /* than the versions that are known */
    struct rdb_templates templates;
    struct buffer libraries, scripts; /* their code so far (rdb_texts_next); owned */
    struct buffer indexes;            /* likewise, their definitions */
    /* Seen, and there is no place for them: */
    uint32_t modules;
    uint64_t keys_with_metadata;
    bool has_arriving;
    uint8_t arriving[SLOTS_COUNT / 8]; /* slots of which the node had only a part */
    struct buffer room, expanded;      /* owned */
    char wrong[96];                    /* after RDB_FILE_DAMAGED */
    bool is_unknown;                   /* likewise: it may be whole, and of a later server */
};

enum rdb_file_result { RDB_FILE_RECORD, RDB_FILE_END, RDB_FILE_DAMAGED };

/* Whether it begins like one. */
bool rdb_file_is_one(struct slice bytes);
/* False: file->wrong says why it is none that can be read. */
MUST_USE bool rdb_file_begin(struct rdb_file *file, struct slice bytes);
void rdb_file_free(struct rdb_file *file);
/* DAMAGED: what begins rdb_file_offset bytes from the beginning is damaged, or cut short. */
enum rdb_file_result rdb_file_next(struct rdb_file *file, struct rdb_record *out);
uint64_t rdb_file_offset(const struct rdb_file *file);
/* After END: whether the checksum is right, or left out. */
MUST_USE bool rdb_file_is_whole(const struct rdb_file *file);
/* After END: what follows the checksum.  In an append-only file, commands. */
struct slice rdb_file_behind(const struct rdb_file *file);
/* What the first line of a library of functions calls it. */
struct slice rdb_library_name(struct slice code);
/* Adds the libraries in a payload of FUNCTION DUMP to `codes` (rdb_texts_add).  NULL, or why it is
 * no such payload. */
const char *rdb_take_libraries(struct slice payload, struct buffer *codes);

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

void rdb_put_head(struct buffer *out, const struct rdb_dialect *dialect);
void rdb_put_database(struct buffer *out, uint32_t database);
void rdb_put_library(struct buffer *out, struct slice code);
/* As Redis 4 to 6 kept one: a text about the file, named "lua".  Later ones pass over it. */
void rdb_put_script(struct buffer *out, struct slice body);
/* Such a text named "minidb-index": the words after FT.CREATE or FT.ALIASADD, each after its size
 * as a varint. */
void rdb_put_index(struct buffer *out, struct slice packed);
void rdb_put_expiry(struct buffer *out, uint64_t expire_ms);
/* `crc`: of all bytes before (crc64.h). */
void rdb_put_end(struct buffer *out, uint64_t crc);
