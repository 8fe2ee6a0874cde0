/*
 * database_prefix.h — encodes a key's database number (SELECT) as a prefix of the key, and defines
 * the hidden keys that hold internal records.
 *
 * Partitions, the log and the messages between nodes deal only in keys, not databases.  A key of
 * database 0 is stored as the client wrote it.  A key of another database is prefixed with the
 * *mark*, seven bytes that are not valid text, and the database number:
 *
 *   user:1              database 0
 *   mark 3 user:1       database 3
 *   mark 0 mark 3 x     database 0, and its client wrote: mark 3 x
 *   mark 0 81 2c user:1 database 300, which is 0x12c
 *
 * The mark followed by a byte from 16 on begins an ordinary key of database 0.  So a *high*
 * database, from DATABASES_MIN on, has the prefix of database 0 and two more bytes: 0x8000 plus its
 * number, big-endian.  Nothing else behind that prefix begins with a byte from 0x80 to 0x8f.
 *
 * So each key of each database has exactly one internal form, and each form is exactly one key.
 * The hash slot is computed from the key as the client wrote it, whatever the database.
 *
 * Keys are converted to the internal form when a request arrives
 * (request/front/database_key_prefix.c).  Replies that name keys strip the prefix with
 * database_bare.
 *
 * One more database, the *catalog*, cannot be selected by clients and holds the cluster's scripts
 * and functions (services/catalog/script_catalog.h).  Its few keys are in slot 0, and have a form
 * that no other key has:
 *
 *   mark 0 {06S} n     number n, one byte; 8 holds the definitions of search indexes
 *
 * In any partition the catalog database also holds, briefly, the chunks and staged values of large
 * changes (db/effect.h):
 *
 *   mark 0 {piece n    number n, four bytes; its highest bit is set for a staged value
 *
 * and the state of cross-group transactions (db/prepared_transactions.h):
 *
 *   mark 0 {06S} 7     the transaction records
 *   mark 0 {chunk i n  chunk n (four bytes) of the transaction with the id i (sixteen bytes)
 *
 * and the replies that are too large for the partition's sessions
 * (storage/sessions/large_reply_storage.h):
 *
 *   mark 0 {a n        number n, eight bytes
 *
 * and a record of each pop whose delivery is not acknowledged yet
 * (types/generic/unacked_pop_record.h):
 *
 *   mark 0 {t}j d q p n   tag t as below; the database's low byte d, with its high byte added to
 *                         the letter j; the hash q of its key, the process p of the client's node,
 *                         and its number n, eight bytes each
 *
 * and, in a standby cluster, the partition's standby record (services/standby/standby.h):
 *
 *   mark 0 {t}s        tag t, two bytes, which hashes to a slot of the partition
 *
 * and, once data was copied into the cluster, the partition's import record
 * (storage/kv/kv_store.h):
 *
 *   mark 0 {t}i
 */
#pragma once

#include "base/endian.h"
#include "base/limits.h"
#include "base/slice.h"

#include <stdint.h>

enum {
    /* The size of a low database's prefix: a 7-byte marker followed by the database number. */
    DATABASE_PREFIX_BYTES_MIN = 8,
    /* The size of a high database's prefix. */
    DATABASE_PREFIX_BYTES_MAX = DATABASE_PREFIX_BYTES_MIN + 2,
    /* The upper four bits of the byte that makes a prefix of database 0 that of a high one. */
    DATABASE_HIGH_TAG = 0x80,
    /* The number that database_of gives to hidden keys.  It is never stored or sent. */
    DATABASE_CATALOG = DATABASES_MAX,
    /* The length of a script's name, which is its SHA-1 in lower-case hex. */
    CATALOG_SHA_DIGITS = 40,
    CATALOG_TRANSACTIONS_KEY = 7,
    CATALOG_INDEXES_KEY = 8,
    CATALOG_KEYS = 9,
    CATALOG_KEY_BYTES = DATABASE_PREFIX_BYTES_MIN + 6,
    STANDBY_KEY_BYTES = DATABASE_PREFIX_BYTES_MIN + 5,
    PIECE_KEY_BYTES = DATABASE_PREFIX_BYTES_MIN + 10,
    CHUNK_KEY_BYTES = DATABASE_PREFIX_BYTES_MIN + 26,
    UNSETTLED_DATABASE_AT = DATABASE_PREFIX_BYTES_MIN + 4,
    UNSETTLED_KEY_BYTES = UNSETTLED_DATABASE_AT + 26,
};
static_assert(DATABASES_MAX <= 1 << 12, "a prefix has twelve bits for a high database");
static_assert(KEY_BYTES_MAX + DATABASE_PREFIX_BYTES_MAX == KEY_FORM_BYTES_MAX, "a key fits");

/* The marker that begins a key's database prefix.  It was chosen at random, so that no key written
 * before databases were supported begins with it. */
#define DATABASE_MARK UINT64_C(0x0088b6cb9257c4ff)
enum { DATABASE_SHIFT = 56 };

static inline bool database_is_marked(struct slice key)
{
    const uint64_t numbers = (uint64_t)(DATABASES_MIN - 1) << DATABASE_SHIFT;
    return key.size >= DATABASE_PREFIX_BYTES_MIN &&
           (load_u64(key.data) & ~numbers) == DATABASE_MARK;
}

static inline bool database_is_catalog(struct slice key)
{
    return key.size > DATABASE_PREFIX_BYTES_MIN && load_u64(key.data) == DATABASE_MARK &&
           key.data[DATABASE_PREFIX_BYTES_MIN] == '{';
}

static inline bool database_is_high(struct slice key)
{
    return key.size >= DATABASE_PREFIX_BYTES_MAX && load_u64(key.data) == DATABASE_MARK &&
           (key.data[DATABASE_PREFIX_BYTES_MIN] & 0xf0) == DATABASE_HIGH_TAG;
}

static inline uint32_t database_of(struct slice key)
{
    if (!database_is_marked(key)) {
        return 0;
    }
    const unsigned char *high = (const unsigned char *)key.data + DATABASE_PREFIX_BYTES_MIN;
    return database_is_high(key)      ? (high[0] & 0x0fu) << 8 | high[1]
           : database_is_catalog(key) ? DATABASE_CATALOG
                                      : (uint32_t)(load_u64(key.data) >> DATABASE_SHIFT);
}

/* Returns the key as the client wrote it, without its database prefix. */
static inline struct slice database_bare(struct slice key)
{
    if (!database_is_marked(key)) {
        return key;
    }
    size_t size = database_is_high(key) ? DATABASE_PREFIX_BYTES_MAX : DATABASE_PREFIX_BYTES_MIN;
    return slice_make(key.data + size, key.size - size);
}

static inline size_t database_prefix_size(uint32_t database)
{
    return database < DATABASES_MIN ? DATABASE_PREFIX_BYTES_MIN : DATABASE_PREFIX_BYTES_MAX;
}

/* Returns whether a client's key needs a database prefix.  A key of database 0 needs one only if it
 * happens to begin with the marker itself. */
static inline bool database_must_mark(uint32_t database, struct slice bare)
{
    return database != 0 || database_is_marked(bare);
}

/* Writes the prefix for `database` (database_prefix_size bytes), and returns the address at which
 * the key should follow. */
static inline char *database_mark(char *to, uint32_t database)
{
    if (database < DATABASES_MIN) {
        store_u64(to, DATABASE_MARK | (uint64_t)database << DATABASE_SHIFT);
        return to + DATABASE_PREFIX_BYTES_MIN;
    }
    store_u64(to, DATABASE_MARK);
    to[DATABASE_PREFIX_BYTES_MIN] = (char)(DATABASE_HIGH_TAG | database >> 8);
    to[DATABASE_PREFIX_BYTES_MIN + 1] = (char)database;
    return to + DATABASE_PREFIX_BYTES_MAX;
}

/* Builds the prefix for `database` in `to`, and returns it. */
static inline struct slice database_prefix(char to[DATABASE_PREFIX_BYTES_MAX], uint32_t database)
{
    return slice_make(to, (size_t)(database_mark(to, database) - to));
}

/* Returns the internal form of a client's key, built in `to` if it needs a database prefix.  `to`
 * must have room for the key plus DATABASE_PREFIX_BYTES_MAX. */
static inline struct slice database_key(char *to, uint32_t database, struct slice bare)
{
    if (!database_must_mark(database, bare)) {
        return bare;
    }
    slice_copy(database_mark(to, database), bare);
    return slice_make(to, database_prefix_size(database) + bare.size);
}

/* Builds in `to` the name of one of the hidden keys that hold scripts, functions and other internal
 * records, and returns it.  `number` must be less than CATALOG_KEYS. */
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

/* Turns the hidden key that holds a partition's state in a standby cluster, in place, into the
 * hidden key for its facts about imported data (struct kv_import_record). */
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

/* Returns whether this hidden key holds a chunk of a large write, a large value that is still being
 * built, or a large reply that is kept for a retried request. */
static inline bool database_is_piece(struct slice key)
{
    return key.size == PIECE_KEY_BYTES && database_is_catalog(key);
}

/* Returns the hidden key that holds a partition's records of cross-group transactions.  It is in an
 * internal database that clients cannot select, so it survives a flush. */
static inline struct slice database_transactions_key(char to[CATALOG_KEY_BYTES])
{
    return database_catalog_key(to, CATALOG_TRANSACTIONS_KEY);
}

/* Returns the hidden key that holds the definitions of search indexes
 * (search/index_definitions.h). */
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

/* Returns whether this is a temporary hidden key.  Such a key holds a large value that is still
 * being built, a chunk of a large write or of a transaction, or a large reply that is kept for a
 * retried request. */
static inline bool database_is_draft(struct slice key)
{
    return database_is_piece(key) || (key.size == CHUNK_KEY_BYTES && database_is_catalog(key));
}

static inline bool database_is_answer(struct slice key)
{
    return database_is_piece(key) && key.data[DATABASE_PREFIX_BYTES_MIN + 1] == 'a';
}

static inline bool database_is_unsettled(struct slice key)
{
    return key.size == UNSETTLED_KEY_BYTES && database_is_catalog(key);
}

/* These write and read the database of the popped key in the name of an unacknowledged pop's
 * record. */
static inline void database_unsettled_write(char name[UNSETTLED_KEY_BYTES], uint32_t database)
{
    name[UNSETTLED_DATABASE_AT] = (char)('j' + (database >> 8));
    name[UNSETTLED_DATABASE_AT + 1] = (char)database;
}

static inline uint32_t database_unsettled_read(const char name[UNSETTLED_KEY_BYTES])
{
    return (uint32_t)(name[UNSETTLED_DATABASE_AT] - 'j') << 8 |
           (uint8_t)name[UNSETTLED_DATABASE_AT + 1];
}
