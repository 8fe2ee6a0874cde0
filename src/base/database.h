/*
 * database.h — the number of a key's database, as a part of the key.
 *
 * Partitions, the log and the messages between nodes know keys and no databases.  There a key of
 * database 0 stands as the client wrote it, and before one of another database stand seven bytes
 * that are no text, the mark, and the number:
 *
 *   user:1              database 0
 *   mark 3 user:1       database 3
 *   mark 0 mark 3 x     database 0, and its client wrote: mark 3 x
 *
 * So each key of each database has one form, and each form is one key.  The slot is that of what
 * the client wrote, whatever the database.
 *
 * Requests get this form where they enter (request/front/database.c), and answers that name keys
 * show database_bare of them.
 *
 * One more database, which no client can select, holds the cluster's scripts and functions
 * (services/catalog/catalog.h).  Its few keys have a form that no other key has, and slot 0:
 *
 *   mark 0 {06S} n     number n, one byte; 8 holds the definitions of search indexes
 *
 * In any partition it also holds the pieces and drafts of large effects for a moment
 * (db/effect.h):
 *
 *   mark 0 {piece n    number n, four bytes; of a draft with the highest bit set
 *
 * and what is known of transactions across groups (db/prepared.h):
 *
 *   mark 0 {06S} 7     their records
 *   mark 0 {chunk i n  chunk n, four bytes, of the one with the id i, sixteen
 *
 * and the answers that its sessions have no room for (storage/sessions/spill.h):
 *
 *   mark 0 {a n        number n, eight bytes
 *
 * and a record of each pop that is not settled yet (types/generic/unsettled.h):
 *
 *   mark 0 {t}j d q p n   tag t as below; the database d, one byte, and the hash q of its key; the
 *                         process p of the client's node, and its number n, eight bytes each
 *
 * and, in a standby cluster, its record (services/standby/standby.h):
 *
 *   mark 0 {t}s        tag t, two bytes, whose slot is the partition's
 *
 * and, once data was copied into the cluster, its import record (storage/kv/kv_store.h):
 *
 *   mark 0 {t}i
 */
#pragma once

#include "base/endian.h"
#include "base/slice.h"

#include <stdint.h>

enum {
    DATABASES = 16,
    DATABASE_MARK_BYTES = 8, /* with the number, which is the last of them */
    DATABASE_CATALOG = DATABASES,
    CATALOG_SHA_DIGITS = 40, /* the name of a script: its SHA-1 in hex, lower case */
    CATALOG_TRANSACTIONS_KEY = 7,
    CATALOG_INDEXES_KEY = 8,
    CATALOG_KEYS = 9,
    CATALOG_KEY_BYTES = DATABASE_MARK_BYTES + 6,
    STANDBY_KEY_BYTES = DATABASE_MARK_BYTES + 5,
    PIECE_KEY_BYTES = DATABASE_MARK_BYTES + 10,
    CHUNK_KEY_BYTES = DATABASE_MARK_BYTES + 26,
    UNSETTLED_DATABASE_AT = DATABASE_MARK_BYTES + 5,
    UNSETTLED_KEY_BYTES = UNSETTLED_DATABASE_AT + 25,
};

/* Drawn by lot: no key that is older than the databases begins with it. */
#define DATABASE_MARK UINT64_C(0x0088b6cb9257c4ff)
enum { DATABASE_SHIFT = 56 };

static inline bool database_is_marked(struct slice key)
{
    const uint64_t numbers = (uint64_t)(DATABASES - 1) << DATABASE_SHIFT;
    return key.size >= DATABASE_MARK_BYTES && (load_u64(key.data) & ~numbers) == DATABASE_MARK;
}

static inline bool database_is_catalog(struct slice key)
{
    return key.size > DATABASE_MARK_BYTES && load_u64(key.data) == DATABASE_MARK &&
           key.data[DATABASE_MARK_BYTES] == '{';
}

static inline uint32_t database_of(struct slice key)
{
    return !database_is_marked(key)   ? 0
           : database_is_catalog(key) ? DATABASE_CATALOG
                                      : (uint32_t)(load_u64(key.data) >> DATABASE_SHIFT);
}

/* As the client wrote it. */
static inline struct slice database_bare(struct slice key)
{
    return database_is_marked(key)
               ? slice_make(key.data + DATABASE_MARK_BYTES, key.size - DATABASE_MARK_BYTES)
               : key;
}

/* False: the key stands as it was written. */
static inline bool database_must_mark(uint32_t database, struct slice bare)
{
    return database != 0 || database_is_marked(bare);
}

/* Writes DATABASE_MARK_BYTES; returns where the key goes. */
static inline char *database_mark(char *to, uint32_t database)
{
    store_u64(to, DATABASE_MARK | (uint64_t)database << DATABASE_SHIFT);
    return to + DATABASE_MARK_BYTES;
}

/* The key in its form; `to` has room for DATABASE_MARK_BYTES more than the key has. */
static inline struct slice database_key(char *to, uint32_t database, struct slice bare)
{
    if (!database_must_mark(database, bare)) {
        return bare;
    }
    char *at = database_mark(to, database);
    slice_copy(at, bare);
    return slice_make(to, DATABASE_MARK_BYTES + bare.size);
}

/* number < CATALOG_KEYS. */
static inline struct slice database_catalog_key(char to[CATALOG_KEY_BYTES], uint32_t number)
{
    const char name[] = { '{', '0', '6', 'S', '}', (char)number };
    memcpy(database_mark(to, 0), name, sizeof(name));
    return slice_make(to, CATALOG_KEY_BYTES);
}

static inline struct slice database_standby_key(char to[STANDBY_KEY_BYTES], uint16_t tag)
{
    const char name[] = { '{', (char)(tag >> 8), (char)tag, '}', 's' };
    memcpy(database_mark(to, 0), name, sizeof(name));
    return slice_make(to, STANDBY_KEY_BYTES);
}

static inline bool database_is_standby(struct slice key)
{
    return key.size == STANDBY_KEY_BYTES && database_is_catalog(key) &&
           key.data[STANDBY_KEY_BYTES - 1] == 's';
}

/* Makes the key of a partition's import record out of that of its standby record. */
static inline struct slice database_import_key(char key[STANDBY_KEY_BYTES])
{
    key[STANDBY_KEY_BYTES - 1] = 'i';
    return slice_make(key, STANDBY_KEY_BYTES);
}

static inline bool database_is_import(struct slice key)
{
    return key.size == STANDBY_KEY_BYTES && database_is_catalog(key) && !database_is_standby(key);
}

static inline struct slice database_piece_key(char to[PIECE_KEY_BYTES], uint32_t number)
{
    const char name[] = { '{', 'p', 'i', 'e', 'c', 'e' };
    memcpy(database_mark(to, 0), name, sizeof(name));
    store_u32(to + PIECE_KEY_BYTES - sizeof(number), number);
    return slice_make(to, PIECE_KEY_BYTES);
}

static inline struct slice database_draft_key(char to[PIECE_KEY_BYTES], uint32_t number)
{
    return database_piece_key(to, UINT32_C(1) << 31 | number);
}

static inline struct slice database_answer_key(char to[PIECE_KEY_BYTES], uint64_t number)
{
    const char name[] = { '{', 'a' };
    memcpy(database_mark(to, 0), name, sizeof(name));
    store_u64(to + PIECE_KEY_BYTES - sizeof(number), number);
    return slice_make(to, PIECE_KEY_BYTES);
}

/* Or a draft, or an answer. */
static inline bool database_is_piece(struct slice key)
{
    return key.size == PIECE_KEY_BYTES && database_is_catalog(key);
}

/* As a key of the catalog it outlives a flush. */
static inline struct slice database_transactions_key(char to[CATALOG_KEY_BYTES])
{
    return database_catalog_key(to, CATALOG_TRANSACTIONS_KEY);
}

/* The definitions of search indexes (search/definitions.h). */
static inline struct slice database_indexes_key(char to[CATALOG_KEY_BYTES])
{
    return database_catalog_key(to, CATALOG_INDEXES_KEY);
}

static inline struct slice database_chunk_key(char to[CHUNK_KEY_BYTES], uint64_t process,
                                              uint64_t number, uint32_t chunk)
{
    const char name[] = { '{', 'c', 'h', 'u', 'n', 'k' };
    char *at = (char *)memcpy(database_mark(to, 0), name, sizeof(name)) + sizeof(name);
    store_u64(at, process);
    store_u64(at + 8, number);
    store_u32(at + 16, chunk);
    return slice_make(to, CHUNK_KEY_BYTES);
}

/* Of a value, of a large change, or of a transaction; or an answer. */
static inline bool database_is_draft(struct slice key)
{
    return database_is_piece(key) || (key.size == CHUNK_KEY_BYTES && database_is_catalog(key));
}

static inline bool database_is_answer(struct slice key)
{
    return database_is_piece(key) && key.data[DATABASE_MARK_BYTES + 1] == 'a';
}

static inline bool database_is_unsettled(struct slice key)
{
    return key.size == UNSETTLED_KEY_BYTES && database_is_catalog(key);
}
