/*
 * transaction.h — what a connection has queued since MULTI, and the keys it watches.
 *
 * Both are kept as words of the EXEC that is to come (command/calls.h): varint size, then the
 * bytes. Together they are bounded like a request (REQUEST_BYTES_MAX, REQUEST_ARGS_MAX).  A
 * connection that does neither has no struct transaction at all.
 *
 * Read next: request/front/multi.c (who fills it), answer/watching.h (how versions arrive).
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"
#include "network/server/server.h"

#include <stdbool.h>
#include <stdint.h>

struct transaction {
    bool is_open;        /* between MULTI and EXEC or DISCARD */
    bool is_broken;      /* a command could not be queued: EXEC will be refused */
    bool has_lost_watch; /* a key could not be watched: it counts as changed */
    bool has_pop;        /* among the queued commands */
    uint8_t database;    /* of the next command that is queued */
    uint32_t calls;      /* queued */
    uint32_t keys;       /* watched */
    uint32_t words;      /* in both buffers */
    struct buffer queue, watches;
    uint32_t awaited;   /* WATCHes whose versions are not here yet */
    uint64_t unwatched; /* counts what ended all watches: a version asked for before is not kept */
};

/* Makes one when there is none. */
struct transaction *transaction_of(struct conn_info *info);
/* True between MULTI and EXEC or DISCARD. */
static inline bool transaction_is_open(const struct conn_info *info)
{
    return info->transaction != NULL && info->transaction->is_open;
}
/* If one is open: a request of it does not run, so none will. */
void transaction_break(struct conn_info *info);
/* A WATCH has no version for some key.  The next EXEC answers null, as if the key had changed. */
void transaction_lose_watch(struct conn_info *info);
/* Adds a call to one of the two buffers: the number of its words, and then the words.  Returns
 * false, and adds nothing, when they are too many. */
MUST_USE bool transaction_add(struct transaction *transaction, struct buffer *to, uint32_t count,
                              const struct slice *words);
/* Forgets the watched keys. */
void transaction_unwatch(struct conn_info *info);
/* Frees it when there is nothing in it. */
void transaction_trim(struct conn_info *info);
/* Forgets everything. */
void transaction_end(struct conn_info *info);
/* For conn.c: the connection is freed. */
void transaction_free(struct conn_info *info);
