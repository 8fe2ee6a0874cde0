/*
 * rdb_file.h — reads an RDB file (Redis's versions 1 to 15, Valkey's 80) one key at a time, and
 * writes the records of such a file.
 *
 *   "REDIS0011" or "VALKEY080", then opcodes, some with values:
 *      fe   the database of the keys that follow             fc fd   the next key's expiry time
 *      fa   an auxiliary field: a name and a text            f5 f7   functions, data of modules
 *      f3   Redis: module metadata of the next key; Valkey: slots that are being imported
 *      f2   field names that hashes share (rdb_hash_template.h)
 *      ff   the end; since version 5 a CRC-64 follows (0: there is none)
 *   any lower byte: the type of a value (rdb_value.h), then its key and the value
 *
 * Values are skipped by their layout, without being interpreted, so unsupported values (modules,
 * arrays) do not stop the reader.  A file of a later version is read if its record types are known.
 * The bytes are not trusted.
 *
 * Read next: rdb_value.h, cli/import/cli_import.c.
 */
#pragma once

#include "base/limits.h"
#include "rdb/rdb_dialect.h"
#include "rdb/rdb_hash_template.h"
#include "rdb/rdb_string.h"

#include <stdint.h>

enum { RDB_FILE_VERSION_MAX = 15, RDB_FILE_VALKEY_VERSION = 80 };

struct rdb_record {
    uint32_t database;
    /* The key's expiry time in Unix milliseconds, or 0 if it does not expire. */
    uint64_t expire_ms;
    /* The key's name, which is valid until the next call of rdb_file_next. */
    struct slice key;
    /* The value's RDB type byte, which is the first byte of a RESTORE payload. */
    unsigned char form;
    /* The value's bytes after the type byte.  They point into the file, except that a hash expanded
     * from a template is valid only until the next rdb_file_next. */
    struct slice value;
    /* All bytes of the record in the file. */
    struct slice bytes;
    /* The reason why the record must not be imported as its type byte says, or NULL if it may
     * be. */
    const char *unfit;
};

struct rdb_file {
    /* The contents of the whole file, which the caller owns. */
    struct slice bytes;
    struct slice rest;
    uint32_t version;
    uint32_t database;
    bool is_valkey;
    /* True if the file's RDB version is newer than all versions that we know. */
    bool is_newer;
    struct rdb_templates templates;
    /* The code of the function libraries and scripts read so far, owned by this struct.  Iterate
     * with rdb_texts_next. */
    struct buffer libraries, scripts;
    /* The search index definitions read so far, owned by this struct.  Iterate with
     * rdb_texts_next. */
    struct buffer indexes;
    /* These fields record data that the file contains but that we cannot store: module data, key
     * metadata and slot imports. */
    uint32_t modules;
    uint64_t keys_with_metadata;
    bool has_arriving;
    /* A bitmap of the slots that the file's server was still importing, and so held only in
     * part. */
    uint8_t arriving[SLOTS_COUNT / 8];
    /* Owned scratch buffers for a decoded string and for a hash that was expanded from a
     * template. */
    struct buffer room, expanded;
    /* The error message after rdb_file_begin has failed or rdb_file_next has returned
     * RDB_FILE_DAMAGED. */
    char wrong[96];
    /* After RDB_FILE_DAMAGED, true if the cause is an unknown record type.  The file may then be
     * intact, but written by a later server. */
    bool is_unknown;
};

enum rdb_file_result { RDB_FILE_RECORD, RDB_FILE_END, RDB_FILE_DAMAGED };

/* Returns true if the bytes begin like an RDB file. */
bool rdb_file_has_magic(struct slice bytes);
/* Starts reading an RDB file.  Returns false, with the reason in file->wrong, if the bytes are not
 * a readable RDB file. */
[[nodiscard]] bool rdb_file_begin(struct rdb_file *file, struct slice bytes);
void rdb_file_free(struct rdb_file *file);
/* Reads the next key into `out`.  RDB_FILE_DAMAGED means that the record at rdb_file_offset is
 * corrupt or truncated. */
enum rdb_file_result rdb_file_next(struct rdb_file *file, struct rdb_record *out);
uint64_t rdb_file_offset(const struct rdb_file *file);
/* Returns true if the file's checksum is correct or omitted.  Call this after rdb_file_next has
 * returned RDB_FILE_END. */
[[nodiscard]] bool rdb_file_is_whole(const struct rdb_file *file);
/* Returns the bytes after the checksum, which in an append-only file are commands.  Call this after
 * RDB_FILE_END. */
struct slice rdb_file_trailing_bytes(const struct rdb_file *file);
/* Returns the name that a function library declares in its first line, or "?" if it has none. */
struct slice rdb_library_name(struct slice code);
/* Adds the libraries in a FUNCTION DUMP payload to `codes` (rdb_texts_add).  Returns NULL, or an
 * error message if the payload is invalid. */
const char *rdb_take_libraries(struct slice payload, struct buffer *codes);

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

void rdb_put_head(struct buffer *out, const struct rdb_dialect *dialect);
void rdb_put_database(struct buffer *out, uint32_t database);
void rdb_put_library(struct buffer *out, struct slice code);
/* Writes a Lua script as Redis 4 to 6 did, in an auxiliary field named "lua".  Later servers ignore
 * that field. */
void rdb_put_script(struct buffer *out, struct slice body);
/* Writes a search index definition in an auxiliary field named "minidb-index".  `packed` holds the
 * arguments of FT.CREATE or FT.ALIASADD, each preceded by its size as a varint. */
void rdb_put_index(struct buffer *out, struct slice packed);
void rdb_put_expiry(struct buffer *out, uint64_t expire_ms);
/* Writes the file's end marker and checksum.  `crc` is the CRC-64 of all earlier bytes
 * (crc64.h). */
void rdb_put_end(struct buffer *out, uint64_t crc);
