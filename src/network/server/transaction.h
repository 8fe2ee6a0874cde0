/*
 * transaction.h — a connection's MULTI state: the commands that it has queued, and the keys that it
 * watches.
 *
 * Both are stored as arguments of the coming EXEC (command/multi_exec_encoding.h), each as a varint
 * size and the bytes.  Together they have the limits of one request (REQUEST_BYTES_MAX,
 * REQUEST_ARGS_MAX).  A connection that uses neither MULTI nor WATCH has no struct transaction.
 *
 * Read next: request/front/multi_exec.c (which fills it), answer/watch_key_version_capture.h (how
 * key versions arrive).
 */
#pragma once

#include "base/buffer.h"
#include "network/server/server.h"

#include <stdint.h>

struct transaction {
    /* True between MULTI and EXEC or DISCARD. */
    bool is_open;
    /* True if a command could not be queued, so EXEC will be refused. */
    bool is_broken;
    /* True if a key could not be watched.  EXEC treats that key as changed. */
    bool has_lost_watch;
    /* True if one of the queued commands is a pop. */
    bool has_pop;
    /* The database number that applies to the next queued command. */
    uint16_t database;
    /* The number of commands queued since MULTI. */
    uint32_t calls;
    /* The number of watched keys. */
    uint32_t keys;
    /* The total number of arguments stored in `queue` and `watches`. */
    uint32_t words;
    struct buffer queue, watches;
    /* The number of WATCH commands whose key versions have not arrived yet. */
    uint32_t awaited;
    /* The number of times that all watches were cleared.  A key version requested before the latest
     * clearing is discarded. */
    uint64_t unwatched;
};

/* Returns the connection's transaction state, and creates it if there is none. */
struct transaction *transaction_of(struct conn_info *info);
/* Returns true if the connection is between MULTI and EXEC or DISCARD. */
static inline bool transaction_is_open(const struct conn_info *info)
{
    return info->transaction != NULL && info->transaction->is_open;
}
/* Marks the open transaction, if any, as failed because one of its commands was rejected.  EXEC
 * will then run nothing. */
void transaction_break(struct conn_info *info);
/* Records that WATCH could not get a key's version.  The next EXEC returns null, as if the key had
 * changed. */
void transaction_lose_watch(struct conn_info *info);
/* Adds a watched key with its version.  Returns false as transaction_add does. */
[[nodiscard]] bool transaction_watch(struct conn_info *info, struct slice key,
                                     struct slice version);
/* Appends a command's argument count and arguments to `to`, which is `queue` or `watches`.  Returns
 * false, and adds nothing, if the transaction would exceed the request limits. */
[[nodiscard]] bool transaction_add(struct transaction *transaction, struct buffer *to,
                                   uint32_t count, const struct slice *words);
/* Forgets all keys that the connection watches. */
void transaction_unwatch(struct conn_info *info);
/* Frees the connection's transaction state if no MULTI is open and nothing is watched. */
void transaction_trim(struct conn_info *info);
/* Ends the connection's transaction, and discards its queued commands and watched keys. */
void transaction_end(struct conn_info *info);
/* Frees the transaction state unconditionally.  conn.c calls this when it frees the connection. */
void transaction_free(struct conn_info *info);
