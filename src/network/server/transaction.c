/*
 * transaction.c — see transaction.h.
 */
#include "network/server/transaction.h"

#include "base/assert.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/varint.h"
#include "network/server/server.h"

/* Most transactions fit into this, so their queues never grow. */
enum { FIRST_BYTES = 512 };

struct transaction *transaction_of(struct conn_info *info)
{
    if (info->transaction == NULL) {
        info->transaction = mem_zalloc(sizeof(*info->transaction));
    }
    return info->transaction;
}

void transaction_break(struct conn_info *info)
{
    if (transaction_is_open(info)) {
        info->transaction->is_broken = true;
    }
}

void transaction_lose_watch(struct conn_info *info)
{
    transaction_of(info)->has_lost_watch = true;
}

bool transaction_add(struct transaction *transaction, struct buffer *to, uint32_t count,
                     const struct slice *words)
{
    size_t bytes = transaction->queue.size + transaction->watches.size;
    for (uint32_t i = 0; i < count; i++) {
        bytes += varint_size(words[i].size) + words[i].size;
    }
    if (bytes > REQUEST_BYTES_MAX || count >= REQUEST_ARGS_MAX - transaction->words) {
        return false;
    }
    if (to->capacity == 0) {
        buffer_grow(to, FIRST_BYTES);
    }
    for (uint32_t i = 0; i < count; i++) {
        buffer_append_sized(to, words[i]);
    }
    transaction->words += count;
    return true;
}

void transaction_free(struct conn_info *info)
{
    if (info->transaction != NULL) {
        buffer_free(&info->transaction->queue);
        buffer_free(&info->transaction->watches);
        mem_free(info->transaction);
        info->transaction = NULL;
    }
}

void transaction_trim(struct conn_info *info)
{
    const struct transaction *transaction = info->transaction;
    if (transaction != NULL && !transaction->is_open && transaction->keys == 0 &&
        transaction->awaited == 0 && !transaction->has_lost_watch) {
        transaction_free(info);
    }
}

void transaction_unwatch(struct conn_info *info)
{
    struct transaction *transaction = info->transaction;
    if (transaction == NULL) {
        return;
    }
    ASSERT(transaction->words >= 4 * transaction->keys);
    transaction->words -= 4 * transaction->keys;
    transaction->keys = 0;
    transaction->has_lost_watch = false;
    transaction->unwatched++;
    buffer_free(&transaction->watches);
    transaction_trim(info);
}

void transaction_end(struct conn_info *info)
{
    struct transaction *transaction = info->transaction;
    if (transaction == NULL) {
        return;
    }
    buffer_free(&transaction->queue);
    buffer_free(&transaction->watches);
    *transaction = (struct transaction){
        .awaited = transaction->awaited,
        .unwatched = transaction->unwatched + 1,
    };
    transaction_trim(info);
}
